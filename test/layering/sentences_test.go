package layering

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A sentence is for people. Code that matches one changes its behaviour when somebody rewords it, so it decides by a
// reason, a field or a code. These checks read only the syntax, which makes them quick enough for make test.

// mayMatch lists the files and folders that may match a sentence, each with the reason.
var mayMatch = map[string]string{
	"internal/phrase/frozen": "the sentences that earlier releases have stored, or send",
	"controlops/result.go":   "the details of operations that earlier releases have stored",

	"internal/delivery":                    "the texts of receivers, brokers and their libraries",
	"internal/base/s3/errors.go":           "crypto/x509's, which the AWS SDK passes on as text",
	"internal/input/yaml.go":               "the YAML library's",
	"internal/management/cluster/join.go":  "crypto/tls's, which gRPC passes on as text",
	"internal/replica/peers/vitals.go":     "the resolver's, which gRPC passes on as text",
	"cmd/sealane/internal/cli/exit.go":     "crypto/x509's and gRPC's",
	"client/proxy.go":                      "gRPC's, for the answer of a proxy",
	"replication":                          "the Raft library's",
	"storage":                              "Pebble's",
	"sdk/python/src/sealane/_responses.py": "net/http's, for a request without TLS",
	"sdk/python/src/sealane/_values.py":    "the json module's",
	"sdk/typescript/src/refusal.ts":        "OpenSSL's",

	"client/clienttest/node.go":       "the line by which a node says that it is ready, which scripts wait for too",
	"internal/program/demo/node.go":   "the same",
	"sdk/typescript/src/testing.ts":   "the same",
	"internal/outboxrelay/migrate.go": "a declaration in the schema's SQL",
	"internal/management/scrub":       "it logs an error only once",
	"web/src/actions/Secret.tsx":      "the name of a standard, only to add a link to it",
}

// mayNameActor lists those that may put an actor into a text. Any other could show an operator's name to a customer.
var mayNameActor = map[string]string{
	"internal/catalog/audit.go": "for findings and the notes of pauses, which no customer can read",
	"internal/program/demo":     "it is a client",
}

func TestNoCodeMatchesOurSentences(t *testing.T) {
	var matches, actors []place
	for _, files := range productSources(t) {
		p := parsePackage(t, files)
		matches = append(matches, p.find(p.matchesSentence)...)
		actors = append(actors, p.find(p.namesActor)...)
		for name, text := range files {
			matches = append(matches, matchesInScript(name, text)...)
		}
	}
	checkPlaces(t, matches, mayMatch, "matches a sentence; pass a code beside the text, and decide by that")
	inResponses := func(p place) bool { return regexp.MustCompile(`^(internal|shard|controlops)/`).MatchString(p.file) }
	actors = slices.DeleteFunc(actors, func(p place) bool { return !inResponses(p) })
	checkPlaces(t, actors, mayNameActor, "puts an actor into a text; use a field with the mark ACTOR, or hide.Signed")
}

func checkPlaces(t *testing.T, found []place, exceptions map[string]string, complaint string) {
	t.Helper()
	unused := maps.Clone(exceptions)
	for _, p := range found {
		name := p.file
		for name != "." && exceptions[name] == "" {
			name = path.Dir(name)
		}
		if name == "." {
			t.Errorf("%s:%d %s", p.file, p.line, complaint)
		}
		delete(unused, name)
	}
	for name := range unused {
		t.Errorf("%s no longer needs its exception", name)
	}
}

func TestPlantedMatchesAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`_ = strings.Contains(err.Error(), "full")`:                     1,
		`text := st.Message(); _ = strings.HasPrefix(text, "x")`:        1,
		`_, _, _ = strings.Cut(op.GetNote(), "; ")`:                     1,
		`_, _ = strings.CutPrefix(s, ErrFull.Error()+": ")`:             1,
		`const mark = " is shortened"; _ = strings.Contains(s, mark)`:   1,
		`_, _ = fmt.Sscanf(s, "%d still in flight", &n)`:                1,
		`_ = regexp.MustCompile("^paused by (.+)")`:                     1,
		`_ = form.FindString(err.Error())`:                              1,
		`_ = err.Error() == kind`:                                       1,
		`_ = s == "the lane is closed"`:                                 1,
		`_ = strings.TrimSuffix(s, " all the same.")`:                   1,
		`switch err.Error() { case "EOF": }`:                            1,
		`_ = "paused by " + l.GateActor`:                                1,
		`_ = fmt.Sprintf("by %s", cmp.Or(s.GetActor(), "nobody"))`:      1,
		`_ = strings.HasPrefix(id, "msg_") || w.GetExplanation() == ""`: 0,
		`id := fmt.Sprintf("delete-%s", name); register(id, by.Actor)`:  0,
		`_ = errors.Is(err, ErrFull) && op.Actor == name`:               0,
	} {
		p := parsePackage(t, map[string]string{"planted.go": "package p; func f() { " + code + " }"})
		if got := len(p.find(p.matchesSentence)) + len(p.find(p.namesActor)); got != want {
			t.Errorf("%s has %d findings, want %d", code, got, want)
		}
	}
	for code, want := range map[string]int{
		`error.message.includes("Host")`:            1,
		`finding.next_step.startsWith(command)`:     1,
		`text.replace("invalid JSON: ", "")`:        1,
		`[/cannot be set/g, "is not offered"],`:     1,
		`/^[A-Z]+:/.test(status.message)`:           1,
		`if "Host" not in error.message:`:           1,
		`error.reason.startsWith("NO_") // or a/b/`: 0,
	} {
		if got := len(matchesInScript("planted.ts", code)); got != want {
			t.Errorf("%s has %d findings, want %d", code, got, want)
		}
	}
}

type place struct {
	file string
	line int
}

// productSources returns the texts of the product's source files, by folder and path.
func productSources(t *testing.T) map[string]map[string]string {
	t.Helper()
	skipped := regexp.MustCompile(`^(test|bin|examples)$|(^|/)(\.\w.*|gen|dist|node_modules|testdata|tests?)$`)
	source := regexp.MustCompile(`\.(go|tsx?|py)$`)
	root, folders := os.DirFS("../.."), map[string]map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && skipped.MatchString(name):
			return fs.SkipDir
		case !source.MatchString(name) || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		if folders[path.Dir(name)] == nil {
			folders[path.Dir(name)] = map[string]string{}
		}
		text, err := fs.ReadFile(root, name)
		folders[path.Dir(name)][name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if folders["web/src/portal"] == nil || folders["internal/mapping/hide"] == nil {
		t.Fatal("the sources were not found; the test would prove nothing")
	}
	return folders
}

var (
	// prose matches a literal with two words, which no code, name or separator has.
	prose = regexp.MustCompile(`[A-Za-z]{2}:? [a-z]{2}`)
	// verbInWords matches a format that puts a text beside words.
	verbInWords = regexp.MustCompile(`[a-z]{2}.*%[sqv]|%[sqv].*[a-z]{2}`)
	// commandPath matches the name of a command, which is no sentence.
	commandPath = regexp.MustCompile(`^sealane( [a-z-]+){1,2}$`)
	// sentenceField and actorField match the names of the fields and methods that hold a sentence, and an actor.
	sentenceField = regexp.MustCompile(
		`^(Error|(Get)?(Message|Detail|Note|Problem|Warnings?|\w*Explanation|StatusReason|NextStep))$|^GetCause$`)
	actorField = regexp.MustCompile(`^(Get)?(\w*Actor|ActorOf|GivenUpBy|CreatedBy|AbandonedBy)$`)
	// searches matches the functions of strings and bytes that look for their second argument in the first.
	searches = regexp.MustCompile(`^(Contains|Count|EqualFold|(Last)?Index|(Has|Cut)(Prefix|Suffix)|Cut(Last)?|Split\w*)$`)
	// tidies matches those that decide nothing. They may remove punctuation, or the text of an error that is at hand.
	tidies = regexp.MustCompile(`^(Trim(Prefix|Suffix)|Replace(All)?)$`)
	// sentenceName matches the names of variables and parameters that hold a sentence.
	sentenceName = regexp.MustCompile(`^(warning|explanation|note)$`)
	regexpMethod = regexp.MustCompile(`^(Match|Find(All)?|ReplaceAll(Literal)?)String`)
)

// sources are the Go files of one package.
type sources struct {
	positions *token.FileSet
	files     []*ast.File
	constants map[string]ast.Expr
}

func parsePackage(t *testing.T, texts map[string]string) *sources {
	t.Helper()
	p := &sources{positions: token.NewFileSet(), constants: map[string]ast.Expr{}}
	for name, text := range texts {
		if path.Ext(name) != ".go" {
			continue
		}
		f, err := parser.ParseFile(p.positions, name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		p.files = append(p.files, f)
		for _, d := range f.Decls {
			if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.CONST {
				noteValues(d, p.constants)
			}
		}
	}
	return p
}

// noteValues adds the names that are declared under a node, each with the expression that it begins with.
func noteValues(under ast.Node, values map[string]ast.Expr) {
	for n := range ast.Preorder(under) {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				values[n.Names[i].Name] = value
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && n.Tok == token.DEFINE {
					values[name.Name] = value
				}
			}
		}
	}
}

// scope has the local names of one declaration.
type scope map[string]ast.Expr

// find returns the lines that have a node for which is holds.
func (p *sources) find(is func(scope, ast.Node) bool) (found []place) {
	for _, f := range p.files {
		for _, d := range f.Decls {
			locals := scope{}
			noteValues(d, locals)
			for n := range ast.Preorder(d) {
				if is(locals, n) {
					at := p.positions.Position(n.Pos())
					found = append(found, place{at.Filename, at.Line})
				}
			}
		}
	}
	return slices.Compact(found)
}

// has reports whether an expression is made of one for which is holds. It follows names, concatenations, conversions
// and the functions that pass a text on.
func (p *sources) has(locals scope, e ast.Expr, is func(ast.Expr) bool) bool {
	if is(e) {
		return true
	}
	var parts []ast.Expr
	switch e := e.(type) {
	case *ast.Ident:
		if value := locals[e.Name]; value != nil {
			locals = maps.Clone(locals)
			delete(locals, e.Name) // an inner name may begin with the value of an outer one
			parts = []ast.Expr{value}
		} else if value := p.constants[e.Name]; value != nil {
			parts = []ast.Expr{value}
		}
	case *ast.BinaryExpr:
		parts = []ast.Expr{e.X, e.Y}
	case *ast.CallExpr:
		_, converts := e.Fun.(*ast.ArrayType)
		if of, name := calledName(e); converts || of == "strings" || of == "cmp" || name == "Sprintf" || name == "string" {
			parts = e.Args
		} else {
			parts = []ast.Expr{e.Fun}
		}
	}
	return slices.ContainsFunc(parts, func(part ast.Expr) bool { return p.has(locals, part, is) })
}

func calledName(call *ast.CallExpr) (of, name string) {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return "", f.Name
	case *ast.SelectorExpr:
		if x, ok := f.X.(*ast.Ident); ok {
			of = x.Name
		}
		return of, f.Sel.Name
	}
	return "", ""
}

func selects(names *regexp.Regexp) func(ast.Expr) bool {
	return func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		return ok && names.MatchString(s.Sel.Name)
	}
}

// textOf returns the value of a string literal, or "".
func textOf(e ast.Expr) string {
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
		return text
	}
	return ""
}

func isProse(e ast.Expr) bool {
	return prose.MatchString(textOf(e)) && !commandPath.MatchString(textOf(e))
}

// isMark reports whether e is a literal with more than white space, which only divides a text into lines or words.
func isMark(e ast.Expr) bool { return strings.TrimSpace(textOf(e)) != "" }

func isFormat(e ast.Expr) bool { return verbInWords.MatchString(textOf(e)) }

func isCall(e ast.Expr) bool {
	_, ok := e.(*ast.CallExpr)
	return ok
}

func isErrorText(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	_, name := calledName(call)
	return name == "Error" && len(call.Args) == 0
}

func (p *sources) matchesSentence(locals scope, n ast.Node) bool {
	isSentence := func(e ast.Expr) bool {
		name, _ := e.(*ast.Ident)
		return name != nil && sentenceName.MatchString(name.Name) || p.has(locals, e, selects(sentenceField))
	}
	seeks := func(text, part ast.Expr) bool {
		return p.has(locals, part, isProse) || p.has(locals, part, isErrorText) ||
			isSentence(text) && p.has(locals, part, isMark)
	}
	switch n := n.(type) {
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		// Two errors are compared to avoid logging one twice, which works with any wording.
		return compares && (isProse(n.X) || isProse(n.Y) || isErrorText(n.X) != isErrorText(n.Y))
	case *ast.SwitchStmt:
		return n.Tag != nil && isErrorText(n.Tag)
	case *ast.CaseClause:
		return slices.ContainsFunc(n.List, isProse)
	case *ast.CallExpr:
		switch of, name := calledName(n); {
		case (of == "strings" || of == "bytes") && searches.MatchString(name), of == "fmt" && name == "Sscanf":
			return seeks(n.Args[0], n.Args[1])
		case of == "strings" && tidies.MatchString(name):
			return p.has(locals, n.Args[1], isProse)
		case of == "regexp" && len(n.Args) > 0:
			return p.has(locals, n.Args[0], isProse)
		case regexpMethod.MatchString(name) && len(n.Args) > 0:
			return isSentence(n.Args[0])
		}
	}
	return false
}

func (p *sources) namesActor(locals scope, n ast.Node) bool {
	isActor := func(e ast.Expr) bool { return p.has(locals, e, selects(actorField)) }
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return n.Op == token.ADD && isActor(n)
	case *ast.AssignStmt:
		return n.Tok == token.ADD_ASSIGN && isActor(n.Rhs[0])
	case *ast.CallExpr: // any function that takes a format
		format := slices.IndexFunc(n.Args, func(e ast.Expr) bool {
			return p.has(locals, e, isFormat) && !p.has(locals, e, isCall) // what Sprintf returns is no format
		})
		return format >= 0 && slices.ContainsFunc(n.Args[format+1:], isActor)
	}
	return false
}

const (
	scriptSentence = `\b(message|detail|note|explanation|warning|next_step|status_reason|verification)`
	scriptSearch   = `\??\.(includes|starts[wW]ith|ends[wW]ith|match|matchAll|search|replace|replaceAll|split)\(`
)

// scriptMatch matches a line of TypeScript or Python that searches in a sentence, or for one.
var scriptMatch = regexp.MustCompile(strings.Join([]string{
	scriptSentence + scriptSearch,
	scriptSearch + `b?"[^"]*([A-Za-z]{2} | [a-z]{2})`,
	`\.(test|exec)\([\w.?]*` + scriptSentence + `\)`,
	`" (not )?in [\w.]+` + scriptSentence + `\b`,
	`(^|[(\[=,]) ?/[^/*>][^/]*[a-z]{2} [a-z][^/]*/[a-z]*[.,;)]`, // a regular expression with two words
}, "|"))

func matchesInScript(name, text string) (found []place) {
	if path.Ext(name) == ".go" {
		return nil
	}
	for i, line := range strings.Split(text, "\n") {
		if strings.ContainsAny(line, `/"(`) && scriptMatch.MatchString(line) {
			found = append(found, place{name, i + 1})
		}
	}
	return found
}
