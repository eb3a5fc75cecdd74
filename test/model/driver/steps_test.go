package driver

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/model"
)

// The names of each customer's streams, and the suffix of the second version's type.
const (
	stream        = "events"
	exportStream  = "exports"
	secondVersion = ".v2"
)

// approver is the value of a second attribute of every event. Endpoints list it among their users, which must select nothing.
const approver = "zoe"

func typeIn(version int, eventType string) string {
	return []string{"", eventType, eventType + secondVersion}[version]
}

// perform makes a step as its user would, through one of the nodes.
func (p *play) perform(step model.Step, node int) model.Answer {
	p.note("step %d, %s: %s", p.steps, now().Format(time.StampMilli), story{step})
	if answer, made := p.cluster.intercept(p, step); made {
		return answer
	}
	c := p.platform(node, "")
	if s, ok := step.(interface{ Who() model.For }); ok {
		c = p.as(s.Who(), node)
	}
	for _, perform := range []func(model.Step) model.Answer{c.platformStep, c.targetStep, c.eventStep} {
		if answer := perform(step); answer != "" {
			return answer
		}
	}
	panic(fmt.Sprintf("the driver cannot make the step %T", step))
}

func (p *play) as(who model.For, node int) caller {
	c := p.platform(node, who.Customer)
	switch who.By {
	case model.ByPlatform:
	case model.ByLink:
		link, err := ask[*sealanev1.CreatePortalLinkResponse](c, obj{})
		c.token = link.Token
		if err != nil {
			c.token = p.key(who.Customer, model.ByAdmin).Key // which is refused as an old link is
		}
	default:
		c.token = p.key(who.Customer, who.By).Key
	}
	return c
}

// platformStep makes the steps on the platform and on whole customers. For other steps it returns "".
func (c caller) platformStep(step model.Step) model.Answer {
	name := c.namespace
	outside := c
	outside.namespace = ""
	switch s := step.(type) {
	case model.AddVersion:
		return c.changePlatform(func(p *model.Platform) {
			p.HasVersions = true
			p.DefaultVersion = s.Default
		})
	case model.Retire:
		return c.changePlatform(func(p *model.Platform) { p.Retired = true })
	case model.SetGrace:
		return c.changePlatform(func(p *model.Platform) { p.Grace = s.To })
	case model.ApplyDefaults:
		return outside.operate("apply_endpoint_defaults", obj{"namespace": name})
	case model.PauseCluster:
		return c.operate("pause_cluster", obj{})
	case model.ResumeCluster:
		return c.operate("resume_cluster", obj{})
	case model.RepeatChanges:
		return c.repeatChanges(s)
	case model.Upgrade:
		return c.operate("upgrade_cluster", obj{})
	case model.Maintain:
		shards := len(must[*sealanev1.GetClusterResponse](c, obj{}).Cluster.Shards)
		return c.operate(s.Work, map[string]obj{
			"transfer_leadership": {"shard": c.steps % shards}, "add_shards": {"to": shards + 1},
		}[s.Work])
	case model.SignUp:
		return c.signUp(s)
	case model.PauseCustomer:
		return outside.operate("pause_namespace", obj{"namespace": name})
	case model.ResumeCustomer:
		return outside.operate("resume_namespace", obj{"namespace": name})
	case model.DeleteCustomer:
		response, err := ask[*sealanev1.DeleteNamespaceResponse](outside, c.audited(obj{"name": name, "now": s.Now}))
		return outside.await(response.Operation, err)
	case model.RestoreCustomer:
		return outside.operate("restore_namespace", obj{"namespace": name})
	case model.RevokeKey:
		key := c.key(name, s.Key).GetApiKey()
		return call[*sealanev1.RevokeApiKeyResponse](outside, obj{"id": key.GetId(), "reason": "a story"})
	case model.SetQuota:
		change := obj{"quota": obj{"destinations": s.Destinations}, "reason": "a story"}
		return call[*sealanev1.UpdateNamespaceResponse](outside, obj{"name": name, "change": change})
	case model.KeepEvents:
		request := obj{"name": stream, "stream": obj{"retention_max_age": s.Age}, "force": true}
		return call[*sealanev1.ApplyStreamResponse](c, request)
	case model.Receiver:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.behaviours[s.Host] = s.Becomes
		return model.Accepted
	}
	return ""
}

func (c caller) changePlatform(change func(*model.Platform)) model.Answer {
	p := c.world().Platform
	change(&p)
	types := []obj{{"name": model.InvoicePaid, "retired": p.Retired}, {"name": model.PriceChanged}}
	if p.HasVersions {
		types = append(types, obj{"name": typeIn(2, model.InvoicePaid), "replaces": model.InvoicePaid})
	}
	return call[*sealanev1.ApplyPlatformResponse](c, obj{"force": p.Retired, "platform": obj{
		"event_types":       types,
		"endpoint_defaults": obj{"subscribe": obj{"opt_in": list(typeIn(p.DefaultVersion, model.InvoicePaid))}},
		"deletion_grace":    p.Grace,
	}})
}

func (c caller) signUp(s model.SignUp) model.Answer {
	if s.Customer == model.Own {
		must[*sealanev1.ApplyStreamResponse](c, obj{"name": stream, "stream": &obj{"partitions": s.Partitions}})
	} else {
		// A request with the same reason would count as a retry.
		request := obj{"name": s.Customer, "reason": fmt.Sprint("step ", c.steps), "streams": list(stream)}
		request["partitions"] = s.Partitions
		if answer := call[*sealanev1.CreateNamespaceResponse](c, request); answer != model.Accepted {
			return answer
		}
	}
	c.namespace = s.Customer
	must[*sealanev1.ApplyStreamResponse](c, obj{"name": exportStream, "stream": &obj{}})
	for by, roles := range map[model.Caller][]string{
		model.ByAdmin: {"admin", "submitter"}, model.ByOperator: {"operator"}, model.ByReader: {"reader"},
	} {
		key := obj{"name": "key-" + by, "namespace": s.Customer, "roles": roles, "reason": "a story"}
		c.keys[keyOf{c.world().Owners + 1, by}] = must[*sealanev1.CreateApiKeyResponse](c, key)
	}
	return model.Accepted
}

// targetStep makes the steps on one target. For other steps it returns "".
func (c caller) targetStep(step model.Step) model.Answer {
	name := field(step, "Target")
	lane := obj{"destination": name}
	selector := obj{"destination": name}
	if kinds[name] == model.Group {
		selector = obj{"subscription": name}
		lane["destination"] = stream + ":" + name
		if group, err := ask[*sealanev1.GetSubscriptionResponse](c.platform(c.node, c.namespace), obj{"name": name}); err == nil {
			lane["destination"] = group.Subscription.Lane
		}
	}
	update := func(path string, destination obj) model.Answer {
		request := obj{"name": name, "destination": &destination, "update_mask": list(path)}
		return call[*sealanev1.UpdateDestinationResponse](c, request)
	}
	switch s := step.(type) {
	case model.Apply:
		return c.apply(s)
	case model.ChangeURL:
		return update("http.url", obj{"http": obj{"url": c.url(s.Host, c.namespace, name)}})
	case model.ChangeFilter:
		return update("subscribe.event_types", obj{"subscribe": obj{"event_types": list(s.Types)}})
	case model.ChooseVersion:
		if customer := c.world().Customers[c.namespace]; kinds[name] == model.Group && customer.Target(name) != nil {
			settings := customer.Target(name).Settings
			settings.Version = s.Version
			return c.apply(model.Apply{Target: name, Kind: model.Group, Settings: settings})
		}
		return update("subscribe.opt_in", obj{"subscribe": obj{"opt_in": list(typeIn(s.Version, model.InvoicePaid))}})
	case model.SwitchOff:
		return update("switched_off", obj{"switched_off": true})
	case model.SwitchOn:
		return update("switched_off", obj{"switched_off": new(false)})
	case model.RotateSecret:
		request := obj{"name": name, "grace": when(s.Leaked, "0s"), "force": s.Force, "reason": "a story"}
		response, err := ask[*sealanev1.RotateSecretResponse](c, request)
		c.noteSecret(c.namespace, name, response.GeneratedSecret)
		return c.answer(err)
	case model.SaveFile:
		response, err := ask[*sealanev1.GetDestinationResponse](c, obj{"name": name})
		c.file = cmp.Or(response.Destination, c.file)
		return c.answer(err)
	case model.ApplyFile:
		return c.applyFile()
	case model.Delete:
		request := obj{"name": name, "force": s.Force}
		if s.Force || !kinds[name].Webhook() {
			request = c.audited(request)
		}
		if kinds[name].Webhook() {
			response, err := ask[*sealanev1.DeleteDestinationResponse](c, request)
			return c.await(response.Operation, err)
		}
		response, err := ask[*sealanev1.DeleteSubscriptionResponse](c, request)
		return c.await(response.Operation, err)
	case model.Repin:
		return c.operate("repin_messages", lane)
	case model.Pause:
		return c.operate("pause_lane", lane)
	case model.Resume:
		return c.operate("resume_lane", with(lane, obj{"skip_missed": s.SkipMissed}))
	case model.ResetCircuit:
		return c.operate("reset_circuit", lane)
	case model.Close:
		return c.operate("close_lane", lane)
	case model.Recover:
		options := obj{"since": ago(s.Since), "until": ago(s.Until)}
		options = with(options, obj{"allow_duplicate": s.AllowDuplicate, "include_delivered": s.IncludeDelivered})
		options = with(options, obj{"include_skipped": s.IncludeSkipped, "event_types": strings.Fields(s.Type)})
		return c.operate("recover", with(lane, options))
	case model.Seek:
		to := cmp.Or(when(s.ToEnd, "end"), ago(s.Since), "beginning")
		return c.operate("seek", obj{"subscription": name, "to": to})
	case model.Resolve:
		return c.operate("resolve", obj{"filter": lane, "verdict": verdicts[s.Verdict]})
	case model.ReplayAll:
		filter := with(selector, obj{"event_type": s.Type, "state": when(s.Expired, "EXPIRED")})
		return c.operate("replay", obj{"filter": filter, "allow_duplicate": s.AllowDuplicate})
	case model.Purge:
		return c.operate("purge", obj{"filter": with(selector, obj{"event_type": s.Type, "state": when(s.Expired, "EXPIRED")})})
	case model.CancelAll:
		return c.cancelAll(s.Selection, with(selector, obj{"include_held": s.IncludeHeld && kinds[name].Webhook()}))
	case model.Withdraw:
		return c.cancelAll(s.Selection, obj{"all_destinations": true, "include_held": true})
	case model.Reinstate:
		return c.cancelAll(s.Selection, obj{"all_destinations": true, "include_held": true, "undo": true})
	case model.CancelDelayed:
		return c.cancelAll(s.Selection, obj{"stream": stream})
	}
	return ""
}

var verdicts = map[model.Verdict]string{
	model.WasDelivered: "PUBLISHED", model.WasNotDelivered: "NOT_PUBLISHED",
	model.RetryAnyway: "RETRY", model.GiveUp: "DEAD_LETTER",
}

func with(base, more obj) obj {
	both := maps.Clone(base)
	maps.Copy(both, more)
	return both
}

// ago returns the time a span before now, or nothing for no span.
func ago(span time.Duration) any { return when(span > 0, now().Add(-span)) }

func (c caller) cancelAll(s model.Selection, where obj) model.Answer {
	selection := obj{"event_type": s.Type, "accepted_after": ago(s.Since), "include_restored": s.IncludeRestored}
	return c.operate("cancel_messages", with(where, selection))
}

func (c caller) apply(s model.Apply) model.Answer {
	deadLetter := obj{"retention": s.KeepFailures, "export": obj{"stream": when(s.Export, exportStream)}}
	if !s.Kind.Webhook() {
		return call[*sealanev1.ApplySubscriptionResponse](c, obj{"name": s.Target, "force": true, "subscription": obj{
			"stream":       stream,
			"type":         when(s.Kind == model.Reader, "event_store"),
			"start":        when(s.AtEnd && !c.exists(s.Target), "end"),
			"event_types":  list(s.Types),
			"attributes":   obj{"user": s.User},
			"opt_in":       list(typeIn(s.Version, model.InvoicePaid)),
			"max_retries":  when(s.Attempts > 0, new(s.Attempts-1)),
			"lifetime":     s.Lifetime,
			"on_uncertain": s.OnUnknown,
			"retention":    s.KeepMessages,
			"dead_letter":  deadLetter,
		}})
	}
	retries := s.OnUnknown == model.Retry
	return c.applyDestination(obj{"name": s.Target, "force": true, "destination": obj{
		"http": obj{"url": c.url(s.Host, c.namespace, s.Target)},
		"subscribe": when(s.Kind == model.Endpoint, obj{
			"stream":      stream,
			"event_types": list(s.Types),
			"attributes":  obj{"user": when(s.User != "", []string{s.User, approver})},
			"opt_in":      list(typeIn(s.Version, model.InvoicePaid)),
		}),
		"retry": obj{"max_attempts": s.Attempts, "lifetime": s.Lifetime},
		"uncertainty": obj{
			"on_uncertain": s.OnUnknown, "accept_duplicates": retries, "when_exhausted": when(retries, "dead_letter"),
		},
		"lane":              obj{"max_pending": s.Backlog},
		"circuit":           obj{"disable_after": s.DisableAfter},
		"retention":         s.KeepMessages,
		"payload_retention": s.KeepPayloads,
		"dead_letter":       deadLetter,
		"follow_newest":     when(s.Pinned, new(false)),
	}}, c.namespace)
}

func (c caller) exists(target string) bool {
	customer := c.world().Customers[c.namespace]
	return customer != nil && customer.Target(target) != nil
}

func (c caller) applyDestination(request any, customer string) model.Answer {
	response, err := ask[*sealanev1.ApplyDestinationResponse](c, request)
	c.noteSecret(customer, response.Name, response.GeneratedSecret)
	return c.answer(err)
}

// applyFile applies what get has answered, after moving its secret to saved_secrets as the command destination get does.
func (c caller) applyFile() model.Answer {
	file := c.file
	if secret := file.GetHttp().GetSigning().GetStandardWebhooks().GetSecret(); secret != nil {
		encrypted := map[string]string{"http.signing.standard_webhooks.secret": secret.GetEncrypted()}
		file.SavedSecrets = &sealanev1.SavedSecrets{Destination: file.Name, Encrypted: encrypted}
		file.GetHttp().Signing = nil
	}
	if slices.Contains(file.SetByPlatform, "subscribe.opt_in") { // the file has it as a comment
		file.Subscribe.OptIn = nil
	}
	return c.applyDestination(&sealanev1.ApplyDestinationRequest{Destination: file}, file.Namespace)
}
