package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrExport means that the export destination for dead letters does not exist, or that the exports would form a cycle.
// Apply that destination first, or name another.
var ErrExport = errors.New("catalog: dead_letter.export.destination cannot be used")

// ErrExportedTo means that a destination cannot be deleted while other destinations export their dead letters to it.
// Change those destinations first.
var ErrExportedTo = errors.New("catalog: other destinations export their dead letters to it")

// MaxExportChain bounds the length of a chain of export destinations, to keep cycle detection short. A message only
// ever takes one step of a chain, because a failed export creates no dead letter.
const MaxExportChain = 16

// checkExport follows the chain of dead-letter export destinations that starts at d. It refuses d if the chain leads
// back to d, names a destination that does not exist, or is longer than MaxExportChain.
func checkExport(r Reader, namespace string, d *Destination) (verdict, err error) {
	name := d.DeadLetter.Export
	for range MaxExportChain {
		if name == "" {
			return nil, nil
		}
		if name == d.Name {
			return fmt.Errorf("%w: %q leads back to %q", ErrExport, d.DeadLetter.Export, d.Name), nil
		}
		v, ok, err := Newest(r, namespace, name)
		if err != nil {
			return nil, err
		}
		if !ok || v.Deleted {
			return fmt.Errorf("%w: there is no destination %q", ErrExport, name), nil
		}
		name = v.Spec.DeadLetter.Export
	}
	if name == "" {
		return nil, nil
	}
	return fmt.Errorf("%w: more than %d destinations follow one another", ErrExport, MaxExportChain), nil
}

// updateExporterIndex updates the index of which destination exports dead letters to which, when the version next
// follows last.
func updateExporterIndex(st State, last, next *Version) error {
	before, after := "", ""
	if !last.Deleted {
		before = last.Spec.DeadLetter.Export
	}
	if !next.Deleted {
		after = next.Spec.DeadLetter.Export
	}
	if before == after {
		return nil
	}
	if before != "" {
		// Exports that are already pending still go to the previous target, so ExportedTo must remember that target.
		if err := st.Set(nameKey(keyExportedTo, next.Namespace, before), nil); err != nil {
			return err
		}
		if err := st.Delete(exporterKey(next.Namespace, before, next.Spec.Name)); err != nil {
			return err
		}
	}
	if after == "" {
		return nil
	}
	return st.Set(exporterKey(next.Namespace, after, next.Spec.Name), nil)
}

// ExportedTo reports whether dead letters may be waiting in any shard for export to the destination target. That is the
// case if another destination exports to target now, or did so earlier, because exports that were pending at the change
// still go to target.
func ExportedTo(r Reader, namespace, target string) (bool, error) {
	now, err := Exporter(r, namespace, target)
	if err != nil {
		return false, err
	}
	if now != "" {
		return true, nil
	}
	_, before, err := r.Get(nameKey(keyExportedTo, namespace, target))
	return before, err
}

// exporterKey returns the index key which says that the destination name exports to target. A zero byte, which no name
// contains, separates the two names.
func exporterKey(namespace, target, name string) []byte {
	return append(append(nameKey(keyExporter, namespace, target), 0), name...)
}

// Exporter returns the name of the first destination that exports its dead letters to target, or "" if there is none.
func Exporter(r Reader, namespace, target string) (string, error) {
	names, err := exporters(r, namespace, target, 1)
	if err != nil || len(names) == 0 {
		return "", err
	}
	return names[0], nil
}

// exporters returns the names of the first destinations that export their dead letters to target, up to limit.
func exporters(r Reader, namespace, target string, limit int) ([]string, error) {
	prefix := exporterKey(namespace, target, "")
	upper := append(append([]byte(nil), prefix[:len(prefix)-1]...), 1)
	return suffixes(r, prefix, upper, limit)
}

// Holders returns, in ascending order, the shards in which a version must be installed. These are the shards that hold
// the destination's lanes. If dead letters are exported to the destination they are all shards, because every shard has
// its own export lane. shards is the cluster's number of shards, which is used only if r records no growth.
func Holders(r Reader, v *Version, shards uint32) ([]uint16, error) {
	everywhere, err := ExportedTo(r, v.Namespace, v.Spec.Name)
	if err != nil {
		return nil, err
	}
	cluster, _, err := GetCluster(r)
	if err != nil {
		return nil, err
	}
	if cluster.GrownFrom == 0 {
		cluster.Shards = shards
	}
	var numbers []uint16
	if everywhere {
		for number := range cluster.Shards {
			numbers = append(numbers, uint16(number))
		}
		return numbers, nil
	}
	numbers = v.slotShards(v.Spec.Lane.Spread, &cluster)
	slices.Sort(numbers)
	return slices.Compact(numbers), nil
}

// maxExportersRead bounds the definitions that ExportingShards reads.
const maxExportersRead = 32

// ExportingShards returns, in ascending order, the shards in which dead letters may wait for export to target. These
// are the shards of the definitions that export to it. If those are many, or one has stopped exporting and may have
// left exports behind, the result is that of NamespaceShards. If known is false, any shard may have such exports.
func ExportingShards(r Reader, namespace, target string) (shards []uint16, known bool, err error) {
	_, former, err := r.Get(nameKey(keyExportedTo, namespace, target))
	if err != nil {
		return nil, false, err
	}
	names, err := exporters(r, namespace, target, maxExportersRead+1)
	if err != nil {
		return nil, false, err
	}
	if former || len(names) > maxExportersRead {
		return NamespaceShards(r, namespace)
	}
	cluster, _, err := GetCluster(r)
	if err != nil {
		return nil, false, err
	}
	for _, name := range names {
		v, _, err := Newest(r, namespace, name)
		if err != nil {
			return nil, false, err
		}
		shards = append(shards, v.slotShards(v.Spec.Lane.Spread, &cluster)...)
	}
	slices.Sort(shards)
	return slices.Compact(shards), true, nil
}

// ExportTargets returns the sorted names of a namespace's definitions for which ExportedTo reports true.
func ExportTargets(r Reader, namespace string) (names []string, err error) {
	for _, kind := range []byte{keyExporter, keyExportedTo} {
		prefix := nameKey(kind, namespace, "")
		err := r.Scan(prefix, nameKey(kind, namespace, "\xff"), false, func(k, _ []byte) (bool, error) {
			target, _, _ := strings.Cut(string(k[len(prefix):]), "\x00")
			names = append(names, target)
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
