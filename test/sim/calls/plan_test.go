package calls

import (
	"math/rand/v2"
	"time"
)

// quickSeeds is the number of seeds in make test. They have one round each, and higher seeds have three.
const quickSeeds = 2

const roundLasts = 12 * time.Second

// weights says how often a round makes a call, where that is not once. Messages are frequent, so that the other calls
// find something to act on.
var weights = map[string]int{
	"Submit": 50, "Publish": 50, "SubmitBatch": 4, "PublishBatch": 4, "Reschedule": 4, "Cancel": 4, "WatchMessage": 4,
	"Read": 12, "Consume": 4, "Ack": 3, "Nack": 3, "Extend": 3, "Commit": 2, "TraceEvent": 4, "GetEntry": 2,
	"ListEntries": 2, "CreatePortalLink": 3, "CreateApiKey": 2, "DeleteDestination": 2, "DeleteNamespace": 2,
	"replay": 3, "recover": 2, "resume_lane": 2, "seek": 2, "erase": 2,

	"Backup":      0, // see newPlan
	"remove_node": 0, // the node would stop, so reachRemainingGoals does this last
}

// plan is what a seed decides before its run begins.
type plan struct {
	rounds   [][]goal
	patience time.Duration // the simulated time within which a call must end, and a condition must come true
}

func newPlan(seed uint64, random *rand.Rand) plan {
	p := plan{rounds: make([][]goal, 3), patience: time.Minute}
	if seed <= quickSeeds {
		p.rounds = p.rounds[:1]
	}
	// Few seeds take a backup among their other calls, because it holds up deletions for two minutes.
	if seed%8 == 0 {
		p.rounds[len(p.rounds)-1] = []goal{{method: "Backup"}}
		p.patience += 2 * time.Minute
	}
	for i := range p.rounds {
		goals := append(p.rounds[i], goalsOfRound(seed+uint64(i))...)
		random.Shuffle(len(goals), func(a, b int) { goals[a], goals[b] = goals[b], goals[a] })
		p.rounds[i] = goals
	}
	return p
}

// goalsOfRound returns all calls by their weights, and a share of the enum values. The quick seeds have all values
// between them.
func goalsOfRound(turn uint64) (goals []goal) {
	for i, g := range allGoals() {
		if g.value != "" {
			if (turn+uint64(i))%quickSeeds == 0 {
				goals = append(goals, g)
			}
			continue
		}
		weight, ok := weights[g.call()]
		if !ok {
			weight = 1
		}
		for range weight {
			goals = append(goals, g)
		}
	}
	return goals
}
