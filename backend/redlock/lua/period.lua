-- One server's part of the period of a lock, see period.go. PERIOD has promised: the highest ballot so far, and ballot,
-- id and text: the last value that this server has accepted.

local function view_period(key)
  local p = redis.call('hmget', key, 'promised', 'ballot', 'id', 'text')
  return { tonumber(p[1]) or 0, tonumber(p[2]) or 0, string.sub(p[3] or '', 1, MAX_TOKEN), string.sub(p[4] or '', 1, MAX_TOKEN), micros }
end

local function keep_period(name, ms)
  ms = math.max(ms + MEMORY, redis.call('pttl', PERIOD))
  redis.call('pexpire', PERIOD, ms)
  index(name, ms)
end

function operations.period() return { 'done', view_period(PERIOD) } end

function operations.prepare(_, name, ballot)
  local before = view_period(PERIOD)
  if tonumber(ballot) <= before[1] then return { 'busy', before } end
  redis.call('hset', PERIOD, 'promised', ballot)
  keep_period(name, 0)
  return { 'done', before }
end

function operations.accept(_, name, ballot, id, text, ms)
  local before = view_period(PERIOD)
  if tonumber(ballot) < before[1] then return { 'busy', before } end
  redis.call('hset', PERIOD, 'promised', ballot, 'ballot', ballot, 'id', id, 'text', text)
  keep_period(name, ms)
  return { 'done', before }
end
