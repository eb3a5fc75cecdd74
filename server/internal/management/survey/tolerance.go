package survey

import "slices"

// quorum says how close one Raft group is to losing its majority.
type quorum struct {
	alive  []string // the nodes of the voters that answer
	needed int
}

// tolerance returns how many more nodes can fail, whichever they are, and the zones of which any one can fail, without
// stopping a Raft group.
func (c *survey) tolerance() (nodes uint32, zones []string) {
	zoneOf := map[string]string{}
	for _, n := range c.present() {
		zoneOf[n.ID] = n.Zone
		if n.Zone != "" {
			zones = append(zones, n.Zone)
		}
	}
	slices.Sort(zones)
	zones = slices.Compact(zones)
	spare := len(c.nodes)
	for _, q := range c.quorums {
		spare = min(spare, len(q.alive)-q.needed)
		zones = slices.DeleteFunc(zones, func(zone string) bool {
			left := 0
			for _, node := range q.alive {
				if zoneOf[node] != zone {
					left++
				}
			}
			return left < q.needed
		})
	}
	return uint32(max(spare, 0)), zones
}
