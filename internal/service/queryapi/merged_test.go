package queryapi

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

// Merging shards page by page gives every row once, in order, whatever each shard looked at per page.
func TestMergedPages(t *testing.T) {
	for name, order := range map[string]func(a, b []byte) int{"ascending": bytes.Compare, "descending": descending} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				shards := rapid.SliceOfN(rapid.SliceOfNDistinct(rapid.ByteRange(0, 255), 0, 30, rapid.ID), 1, 4).Draw(rt, "shards")
				wanted := rapid.SliceOfN(rapid.Bool(), 256, 256).Draw(rt, "wanted")
				limit := rapid.IntRange(1, 7).Draw(rt, "limit")
				scan := rapid.IntRange(1, 9).Draw(rt, "scan")
				var want, got []byte
				for i, s := range shards {
					s = bytes.Clone(s)
					for j := range s {
						s[j] = s[j]/4*4 + byte(i) // keys of different shards differ
					}
					shards[i] = sorted(s, order)
					for _, k := range shards[i] {
						if wanted[k] {
							want = append(want, k)
						}
					}
				}
				var cursor []byte
				for range 1000 {
					parts := make([]shardRows, len(shards))
					for i, s := range shards {
						parts[i] = scanPart(s, cursor, order, wanted, limit, scan)
					}
					rows, next := mergeRows(parts, limit, order)
					for _, r := range rows {
						got = append(got, r.key[0])
					}
					if next == nil {
						break
					}
					if cursor != nil && order(next, cursor) <= 0 {
						rt.Fatalf("the listing goes back from %v to %v", cursor, next)
					}
					cursor = next
				}
				if want := sorted(want, order); !bytes.Equal(got, want) {
					rt.Fatalf("got %v, want %v", got, want)
				}
			})
		})
	}
}

func sorted(keys []byte, order func(a, b []byte) int) []byte {
	var out []byte
	for k := range 256 {
		key := byte(k)
		if order([]byte{0}, []byte{1}) > 0 {
			key = byte(255 - k)
		}
		if bytes.IndexByte(keys, key) >= 0 {
			out = append(out, key)
		}
	}
	return out
}

// scanPart is a shard that looks at no more than scan keys per page.
func scanPart(keys, cursor []byte, order func(a, b []byte) int, wanted []bool, limit, scan int) shardRows {
	var p shardRows
	looked := 0
	for _, k := range keys {
		key := []byte{k}
		if cursor != nil && order(key, cursor) <= 0 {
			continue
		}
		if wanted[k] {
			p.rows = append(p.rows, mergeRow{key: key})
		}
		if looked++; len(p.rows) >= limit || looked >= scan {
			p.frontier = key
			return p
		}
	}
	return p
}
