-- Reads and changes locks of format 1. They keep that format until they are free, so that their holders can renew.
--
--   LOCK     string  a token, dlock:tail:TOKEN after --min-hold, or dlock:shared:GEN for shared and slots holders
--   STATE    hash    f: last fencing token, x: token of the exclusive holder, gen, mode and n: of the other holders,
--                    h:TOKEN and w:TOKEN: a holder and a waiter in MessagePack
--   QUEUE    zset    token of a waiter -> its position
--   PLACES   zset    token of a waiter -> when it leaves the queue
--
-- A record has k: kind, m: mode, n: slots, t: TTL, o: owner, f: fencing token, s: since, and the flags a: offered,
-- r: revoked and d: kept by --min-hold.

raise_fence(old_fence)

local old_queue = not queued and string.find(redis.call('zrange', QUEUE, 0, 0)[1] or '', '^%x+%-%x+%-%x+%-%x+%-%x+$')
if not queued and not old_queue then redis.call('llen', QUEUE) end -- fails before anything is written

local function old_mode_text(mode, n) return mode == 'slots' and string.format('slots:%.0f', n) or mode end

local old_held -- the mode of the holders, if they have format 1
if old_token and (value == old_token or value == 'dlock:tail:' .. old_token) and value ~= string.match(holder or '', '^%S+') then
  old_held, value = 'exclusive', old_token
elseif old_mode then
  local gen, n = unpack(redis.call('hmget', STATE, 'gen', 'n'))
  if gen and value == 'dlock:shared:' .. gen then old_held = old_mode_text(old_mode, n) end
end

local function load_old(field)
  local ok, r = pcall(cmsgpack.unpack, redis.call('hget', STATE, field))
  return ok and type(r) == 'table' and r.k and r.o and r
end

local function old_request(r)
  local request = string.format('%s %.0f %s  ', old_mode_text(r.m, r.n), r.t, r.d and 'detached' or r.k) .. r.o
  return r.d and not owner_has(request, 'min_hold') and with_owner(request, 'min_hold', 'true') or request
end

-- Returns the record of a holder as format 2 has it, or false.
local function old_holder(token)
  local r = load_old('h:' .. token)
  if not r then return false end
  return token .. ' ' .. (r.f or '0') .. ' ' .. (r.r and 'revoked' or r.a and 'offered' or '-') .. ' ' .. old_request(r)
end

local function store_old_holder(token, record)
  local number, flag, mode, n, ttl, kind, owner = string.match(record, '^%S+ (%d+) (%S+) (%a+):?(%d*) (%d+) (%S+) %S* (.*)$')
  local r = load_old('h:' .. token) or { m = mode, n = tonumber(n) or 0, s = now }
  r.f, r.t, r.k, r.o, r.r, r.a = number, tonumber(ttl), kind, owner, flag == 'revoked' or nil, flag == 'offered' or nil
  redis.call('hset', STATE, 'h:' .. token, cmsgpack.pack(r))
end

-- Returns the records of the waiters as format 2 has them.
local function old_waiters()
  local list = {}
  for _, token in ipairs(redis.call('zrange', QUEUE, 0, -1)) do
    local r, till = load_old('w:' .. token), tonumber(redis.call('zscore', PLACES, token)) or 0
    if r and till > now then list[#list + 1] = till .. ' ' .. r.s .. ' ' .. old_request(r) end
  end
  return list
end

-- Removes what is left of ended holders. If mode stayed, a client of format 1 would delete all later HOLDERS.
local function remove_old_holders()
  if old_token or old_mode then redis.call('hdel', STATE, 'x', 'mode', 'n', 'h:' .. (old_token or '')) end
  old_held, old_token, old_mode = nil, nil, nil
end

-- Removes the queue after its last waiter has gone.
local function clean_old_queue()
  if not old_queue or redis.call('zrangebyscore', PLACES, '(' .. now, '+inf', 'limit', 0, 1)[1] then return end
  for _, token in ipairs(redis.call('zrange', QUEUE, 0, -1)) do redis.call('hdel', STATE, 'w:' .. token) end
  redis.call('del', QUEUE, PLACES)
  old_queue = nil
end
