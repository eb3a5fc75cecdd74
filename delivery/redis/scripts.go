package redis

import (
	"github.com/redis/go-redis/v9"
)

// All scripts take the keys of the stream, its marker and, if they need one, a receipt.
//
// A stream has no identity of its own, so the marker, a hash, gives it one. It also counts the entries that were added
// under it: a stream that has had fewer is another one.
//
// A receipt is "ATTEMPT ENTRY-ID". Without the entry it is a fence: that attempt and earlier ones are refused.

// identifyScript takes an unused identity. It returns the stream's, and the server's time in seconds.
var identifyScript = redis.NewScript(`
local kind = redis.call('TYPE', KEYS[1]).ok
local marker = redis.call('HMGET', KEYS[2], 'id', 'added')
if kind == 'none' then
  redis.call('XADD', KEYS[1], 'MAXLEN', 0, '0-1', 'payload', '')
  marker[1] = false
elseif kind ~= 'stream' then
  return redis.error_reply('WRONGTYPE the key is a ' .. kind .. ', not a stream')
elseif marker[2] then
  local info = redis.call('XINFO', 'STREAM', KEYS[1])
  for i = 1, #info, 2 do
    if info[i] == 'entries-added' and info[i + 1] < tonumber(marker[2]) then marker[1] = false end
  end
end
if not marker[1] then
  redis.call('HSET', KEYS[2], 'id', ARGV[1], 'added', 0)
end
return (marker[1] or ARGV[1]) .. ' ' .. redis.call('TIME')[1]
`)

// addScript takes the identity, the attempt, the receipt's lifetime, the time from which the request is too old, and the
// fields. A script is not rolled back, so nothing after XADD may fail: the first SET proves that the second is permitted.
var addScript = redis.NewScript(addSource)

const addSource = `
if redis.call('HGET', KEYS[2], 'id') ~= ARGV[1] then return 'replaced' end
local attempt, entry = string.match(redis.call('GET', KEYS[3]) or '0', '^(%d+) ?(.*)$')
if entry ~= '' then return 'duplicate ' .. entry end
if tonumber(ARGV[2]) <= tonumber(attempt) or tonumber(redis.call('TIME')[1]) >= tonumber(ARGV[4]) then return 'fenced' end
local fence = redis.pcall('SET', KEYS[3], ARGV[2], 'EX', 2 * ARGV[3])
if fence.err then return 'refused ' .. fence.err end
entry = redis.pcall('XADD', KEYS[1], 'NOMKSTREAM', '*', unpack(ARGV, 5))
if not entry then return 'replaced' end
if type(entry) == 'table' then return 'refused ' .. entry.err end
redis.call('SET', KEYS[3], ARGV[2] .. ' ' .. entry, 'EX', ARGV[3])
redis.pcall('HINCRBY', KEYS[2], 'added', 1)
return 'added ' .. entry
`

// findScript takes the identity, the last attempt and the receipt's lifetime. Its fence lasts twice as long, which is
// beyond the time from which addScript refuses the request for its age.
var findScript = redis.NewScript(`
if redis.call('HGET', KEYS[2], 'id') ~= ARGV[1] then return 'replaced' end
local receipt = redis.call('GET', KEYS[3]) or '0'
if not tonumber(receipt) then return 'found ' .. receipt end
redis.call('SET', KEYS[3], math.max(receipt, ARGV[2]), 'EX', 2 * ARGV[3])
return 'fenced ' .. redis.call('TIME')[1]
`)
