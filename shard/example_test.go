package shard_test

import (
	"crypto/sha256"
	"fmt"
	"log"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// A shard's state depends on its log alone. Times and IDs arrive inside the entries, so all replicas compute the same
// bytes.
func ExampleMachine_ApplyEntry() {
	const number, incarnation = 0, 1
	payload := []byte("invoice 42")
	entry := &command.Entry{
		Index: 1,
		Stamp: shardtest.Start,
		Owner: record.Epoch{Node: "n1", Boot: 1, Term: 1},
		Commands: []command.Command{
			&command.InstallDestination{Destination: shardtest.Destination("billing")},
			&command.Submit{
				ID:          record.NewMessageID(incarnation, number, 1, [10]byte{}),
				Namespace:   "default",
				Destination: "billing",
				Payload:     payload,
				PayloadHash: sha256.Sum256(payload),
			},
		},
	}

	var digests [2][32]byte
	for replica := range digests {
		state := shardtest.NewMem() // a node passes a storage.Batch
		// The second result lists the effects, which only the leader carries out.
		results, _, err := shard.NewMachine(number, incarnation).ApplyEntry(state, entry)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("replica", replica, results[1].State)
		digests[replica], err = check.Digest(state)
		if err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("same state:", digests[0] == digests[1])
	// Output:
	// replica 0 SCHEDULED
	// replica 1 SCHEDULED
	// same state: true
}

// Each attempt takes two commands: Admit before the request is sent, and RecordOutcome after it. A retry is the next
// attempt of the same generation. The helper applyCommand puts one command into an entry and applies that entry.
func Example_retry() {
	s := shardtest.NewShard()
	destination := shardtest.Destination("billing")
	destination.Retry.Jitter = policy.JitterNone
	applyCommand(s, &command.InstallDestination{Destination: destination})
	ref := applyCommand(s, s.Submit("billing", "invoice 42")).Ref

	failure := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable}
	for attempt := uint32(1); attempt <= 3; attempt++ {
		applyCommand(s, &command.Admit{ID: ref.ID, Generation: 1, Attempt: attempt})
		applyCommand(s, &command.RecordOutcome{ID: ref.ID, Generation: 1, Attempt: attempt, Outcome: failure})

		generation, err := query.GetGeneration(s.State, ref)
		if err != nil {
			log.Fatal(err)
		}
		wait := generation.NextAt.Sub(s.Now)
		fmt.Println("attempt", attempt, generation.State, wait)
		s.Advance(wait)
	}
	// Output:
	// attempt 1 RETRY_WAIT 1s
	// attempt 2 RETRY_WAIT 2s
	// attempt 3 RETRY_WAIT 4s
}

// A generation is one delivery of a message, with its own attempts. A reschedule or a replay starts the next
// generation, and the earlier one stays in the message's history.
func Example_generations() {
	s := shardtest.NewShard()
	applyCommand(s, &command.InstallDestination{Destination: shardtest.Destination("mail")})
	id := applyCommand(s, s.Submit("mail", "reminder")).Ref.ID

	applyCommand(s, &command.Reschedule{ID: id, DeliverAt: s.Now.Add(time.Hour), RequestID: "postpone-1"})

	message, err := query.GetMessage(s.State, id, false)
	if err != nil {
		log.Fatal(err)
	}
	for _, view := range message.Generations {
		g := view.Generation
		fmt.Println("generation", g.Number, "from", g.Origin, "is", g.State)
	}
	// Output:
	// generation 1 from SUBMIT is SUPERSEDED
	// generation 2 from RESCHEDULE is SCHEDULED
}

// If nobody knows whether the receiver has a message, the attempt is UNKNOWN and its generation is UNCERTAIN. By
// default the shard then admits no further attempt, and waits for evidence.
func Example_uncertain() {
	s := shardtest.NewShard()
	applyCommand(s, &command.InstallDestination{Destination: shardtest.Destination("payments")})
	id := applyCommand(s, s.Submit("payments", "100 EUR")).Ref.ID

	timeout := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
	applyCommand(s, &command.Admit{ID: id, Generation: 1, Attempt: 1})
	result := applyCommand(s, &command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: timeout})
	fmt.Println("after a timeout:", result.State)

	s.Advance(time.Hour)
	result = applyCommand(s, &command.Admit{ID: id, Generation: 1, Attempt: 2})
	fmt.Println("second attempt refused:", result.Rejected != nil)

	result = applyCommand(s, &command.AttachEvidence{
		ID:         id,
		Generation: 1,
		Attempt:    1,
		SideEffect: policy.Published,
		Evidence:   record.Evidence{Detail: "the response arrived late", Status: 200},
	})
	fmt.Println("with evidence:", result.State)
	// Output:
	// after a timeout: UNCERTAIN
	// second attempt refused: true
	// with evidence: DELIVERED
}

// A permanent failure makes a dead letter. Its export to another destination has attempts and evidence of its own, so
// the shard knows whether the copy has arrived.
func Example_deadLetter() {
	s := shardtest.NewShard()
	billing := shardtest.Destination("billing")
	billing.ExportTo = "archive"
	applyCommand(s, &command.InstallDestination{Destination: shardtest.Destination("archive")})
	applyCommand(s, &command.InstallDestination{Destination: billing})
	ref := applyCommand(s, s.Submit("billing", "invoice 42")).Ref

	refusal := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent}
	applyCommand(s, &command.Admit{ID: ref.ID, Generation: 1, Attempt: 1})
	applyCommand(s, &command.RecordOutcome{ID: ref.ID, Generation: 1, Attempt: 1, Outcome: refusal})
	ledger, _, err := query.GetLedger(s.State, ref)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ledger.DeadLetter.State, ledger.DeadLetter.Reason)
	fmt.Println("export:", ledger.Export.State)

	stored := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK, Evidence: record.Evidence{Status: 201}}
	applyCommand(s, &command.ExportAdmit{ID: ref.ID, Generation: 1, Attempt: 1, Version: 1})
	applyCommand(s, &command.ExportOutcome{ID: ref.ID, Generation: 1, Attempt: 1, Outcome: stored})
	export, err := record.GetExport(s.State, ref)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("export:", export.State, "with status", export.Last.Outcome.Evidence.Status)
	// Output:
	// DEAD_LETTERED PERMANENT_FAILURE
	// export: PENDING
	// export: PUBLISHED with status 201
}

// applyCommand applies a log entry that holds one command.
func applyCommand(s *shardtest.Shard, c command.Command) command.Result {
	results, _, err := s.Apply(c)
	if err != nil {
		log.Fatal(err)
	}
	return results[0]
}
