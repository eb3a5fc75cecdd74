package calls

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// draw holds the choices of one request.
type draw struct {
	run       *run
	random    *rand.Rand
	goal      goal
	namespace string
	minimal   bool              // set only the fields that the goal needs, and take the first of all alternatives
	bound     map[string]string // the variables that have a value already
	hasGoal   bool              // the goal's field was set
}

func (r *run) newDraw(random *rand.Rand, g goal, namespace string) *draw {
	// A draw takes a fixed amount from its caller's source, so that the caller's later choices depend on no response.
	own := rand.New(rand.NewPCG(random.Uint64(), 0))
	return &draw{run: r, random: own, goal: g, namespace: namespace, bound: map[string]string{}}
}

func pick[T any](d *draw, from []T) T {
	if d.minimal {
		return from[0]
	}
	return from[d.random.IntN(len(from))]
}

// request returns a request for the goal, as JSON with variables.
func (d *draw) request() string {
	input := methods[d.goal.method].Input()
	text := d.message(input, "", shapes[string(input.Name())])
	if d.goal.path != "" && !d.hasGoal {
		d.run.fail("the driver cannot draw %s", d.goal)
	}
	return text
}

// leadsToGoal reports whether the field at a path is the goal's field, or contains it.
func (d *draw) leadsToGoal(path string) bool { return strings.HasPrefix(d.goal.path+".", path+".") }

// message draws a message. prefix is its path in the request, with a final dot.
func (d *draw) message(m protoreflect.MessageDescriptor, prefix string, alternatives []string) string {
	fitting := slices.DeleteFunc(parseShapes(alternatives), func(s shape) bool { return d.excludesGoal(s, prefix) })
	if len(fitting) == 0 {
		return "{}" // request reports the goal
	}
	chosen := pick(d, fitting)
	var members []string
	for _, field := range slices.DeleteFunc(inputFields(m), isUndrawn) {
		name := string(field.Name())
		path := prefix + name
		t := chosen.termOf(name, inOneof(field))
		byChance := t.presence == optional && !d.minimal && d.random.IntN(6) == 0
		if t.presence != required && !byChance && !d.leadsToGoal(path) {
			continue
		}
		d.hasGoal = d.hasGoal || path == d.goal.path
		if t.value == "" {
			t.value = d.field(field, path)
		}
		members = append(members, fmt.Sprintf("%q: %s", name, t.value))
	}
	return "{" + strings.Join(members, ", ") + "}"
}

func (d *draw) excludesGoal(s shape, prefix string) bool {
	for name, t := range s {
		if d.leadsToGoal(prefix + name) {
			return t.presence == absent || t.value != "" && t.value != strconv.Quote(d.goal.value)
		}
	}
	return false
}

func (d *draw) field(field protoreflect.FieldDescriptor, path string) string {
	if listed := valuesOf(field); listed != nil {
		return pick(d, listed)
	}
	if field.IsMap() { // the only map of enums has HTTP statuses as its keys
		return fmt.Sprintf(`{"%d": %s}`, pick(d, []int{400, 500}), d.element(field, path))
	}
	if !field.IsList() {
		return d.element(field, path)
	}
	elements := make([]string, pick(d, []int{1, 2, 5}))
	for i := range elements {
		elements[i] = d.element(field, path)
	}
	return "[" + strings.Join(elements, ", ") + "]"
}

func (d *draw) element(field protoreflect.FieldDescriptor, path string) string {
	switch names := enumOf(field); {
	case names != nil && path == d.goal.path:
		return strconv.Quote(d.goal.value)
	case names != nil:
		possible := slices.DeleteFunc(names, func(name string) bool {
			return goal{method: d.goal.method, path: path, value: name}.impossible() != ""
		})
		return strconv.Quote(pick(d, possible))
	case field.Kind() == protoreflect.BoolKind:
		return strconv.FormatBool(!field.HasOptionalKeyword() || pick(d, []bool{false, true}))
	case isNested(field):
		for _, key := range []string{path, keyOf(field), string(field.Message().Name())} {
			if shapes[key] != nil {
				return d.message(field.Message(), path+".", shapes[key])
			}
		}
		return d.message(field.Message(), path+".", nil)
	}
	d.run.fail("the driver cannot draw %s", keyOf(field))
	return "null"
}
