package logcodec

import (
	"cmp"

	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
)

func controlToLog(c *command.ControlStep) *logv1.ControlStep {
	m := byNameToLog(c, &logv1.ControlStep{})
	m.Selection = cmp.Or(m.Selection, &logv1.ControlSelection{}) // the format has it even if it is empty
	return m
}

// operationToLog encodes a command about operations into m. It returns false for any other command.
func operationToLog(m *logv1.CatalogCommand, c catalog.Command) bool {
	switch c := c.(type) {
	case *catalog.RegisterOperation:
		register := byNameToLog(c, &logv1.RegisterOperation{})
		register.Params = cmp.Or(register.Params, &logv1.OperationParams{}) // the format has it even if it is empty
		m.Kind = &logv1.CatalogCommand_RegisterOperation{RegisterOperation: register}
	case *catalog.RecordTargets:
		m.Kind = &logv1.CatalogCommand_RecordTargets{RecordTargets: byNameToLog(c, &logv1.RecordTargets{})}
	case *catalog.AdvanceOperation:
		m.Kind = &logv1.CatalogCommand_AdvanceOperation{AdvanceOperation: byNameToLog(c, &logv1.AdvanceOperation{})}
	case *catalog.FinishOperation:
		m.Kind = &logv1.CatalogCommand_FinishOperation{FinishOperation: byNameToLog(c, &logv1.FinishOperation{})}
	default:
		return false
	}
	return true
}

// registerOperationFromLog also sets the kind of a Work, which the log has only in the enclosing command.
func registerOperationFromLog(m *logv1.RegisterOperation) (*catalog.RegisterOperation, error) {
	c, err := byNameFromLog[catalog.RegisterOperation](m)
	if c.Work != nil {
		c.Work.Kind = c.Kind
	}
	if c.Params.Each != nil {
		c.Params.Each.Kind = c.Kind.Swept()
	}
	return c, err
}

func exposureToLog(e catalog.Exposure) *logv1.Exposure {
	if e == (catalog.Exposure{}) {
		return nil
	}
	return &logv1.Exposure{Group: e.Group, Maxlen: e.Maxlen, MaxAge: int64(e.MaxAge)}
}

func exposureFromLog(m *logv1.Exposure) catalog.Exposure {
	return catalog.Exposure{Group: m.GetGroup(), Maxlen: m.GetMaxlen(), MaxAge: duration(m.GetMaxAge())}
}
