package node

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func platformHeaderCase(c *platformCase) {
	const asTyped, canonical = sealanev1.HeaderCase_as_typed, sealanev1.HeaderCase_canonical
	a := c.admin
	want := func(when string, spelling sealanev1.HeaderCase_Value) {
		c.t.Helper()
		expect(a, when, a.getDestination("hook").GetHttp().GetHeaderCase(), spelling)
	}
	rollOut := func(fields string) {
		c.define(`"endpoint_defaults": {"http": {` + fields + `}}`)
		c.rollOut(`"all_namespaces": true`)
	}
	definition := c.endpoint("events", "/ok", "")
	a.putDestination("hook", definition)
	want("a new endpoint", asTyped)
	rest(a, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", `{"http": {"header_case": "canonical"}}`)
	expect(a, "unchanged by its first definition", a.putDestination("hook", definition).Unchanged, true)
	rollOut(`"timeout": "5s"`)
	want("after other defaults", canonical)
	for _, spelling := range []sealanev1.HeaderCase_Value{asTyped, canonical} {
		rollOut(`"header_case": "` + spelling.String() + `"`)
		want("with a default", spelling)
		expect(a, "unchanged under that default", a.putDestination("hook", definition).Unchanged, true)
		rollOut(`"timeout": "5s"`)
		want("after the default was removed", spelling)
	}
	rest(a, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/hook", "")
	a.putDestination("hook", definition)
	want("the name used again", asTyped)
}
