-- The operations on a lock that was taken. The first argument of the script names the operation.

-- Stores the history of an exclusive holder, unless a later holder has written its own.
local function remember(s, fence, history)
  if tonumber(fence) < (tonumber(s.m.f) or 0) then return false end
  redis.call('hset', META, 'f', fence, 'history', history, 'written', micros)
  return true
end

-- Stores how a holder ended. For an exclusive one, text is the history. For others it is a run, or 'crashed'.
local function remember_end(s, lease, fence, text)
  if text == '' or s.old then return end
  if not s.grouped then return remember(s, fence, text) end
  if text == 'crashed' then return note_crash(s.m, lease.record) end
  local start = (lease.record.s or now) * 1000
  note_run(s.m, 'ended', fence, start, text)
  if string.find(text, '"exit_code":0', 1, true) then note_run(s.m, 'success', fence, start, text) end
end

-- Stores the fencing token, and the history or the slot, of a holder that has a majority. A late request must not
-- replace the slot that a later attempt has won.
function operations.confirm(s, token, fence, history, name, slot, attempt)
  local lease = find(s, token)
  if not lease or last_attempt(s, token) > tonumber(attempt) then return { 'lost' } end
  if s.grouped then
    slot = slot ~= '0' and tonumber(slot) or nil
    if slot and vacant(s, token, tonumber(s.m.n), slot) ~= slot then
      remove(s, lease)
      return { 'lost' }
    end
    lease.record.f, lease.record.i = fence, slot
    store_record(lease)
    if tonumber(fence) > (tonumber(s.m.f) or 0) then redis.call('hset', META, 'f', fence) end
  elseif not remember(s, fence, history) then
    return { 'outdated' }
  end
  index(name, math.max(lease.left, 0) + MEMORY)
  return { 'done' }
end

-- Returns the lease of token if it has this slot. A server that gave it another one is not part of its majority.
local function find_slot(s, token, slot)
  local lease = find(s, token)
  return lease and (lease.record and lease.record.i or 0) == tonumber(slot) and lease
end

-- Returns the answer for a token that does not hold the lock, with a rediscommon.Loss. A replica fails instead, since it
-- may lack the lock.
local function answer_lost(s, token)
  redis.call('hdel', META, '')
  if s.value == PLACEHOLDER or not s.value and not s.m.version then return { 'lost', 'forgotten' } end
  if s.value and not s.grouped then return { 'lost', 'taken' } end
  return { 'lost', not s.value and s.m.token == token and last_attempt(s, token) < FINISHED and 'missing' or 'freed' }
end

-- Extends the lease to ttl ms from now, and never shortens it. The claim may have a new ttl.
function operations.renew(s, token, slot, ttl, kind, claimed, name)
  local lease = find_slot(s, token, slot)
  if not lease or kind == 'run' and last_attempt(s, token) == FINISHED then return answer_lost(s, token) end
  if is_revoked(s, lease) then return { 'revoked', revoker(s, lease) } end
  set_lease(s, lease, math.max(lease.left, tonumber(ttl)))
  if lease.record then
    lease.record.t = tonumber(ttl)
    store_record(lease)
  else
    redis.call('hset', META, 'owner', claimed)
    if not s.m.owner then fit(s) end -- META was lost
  end
  index(name, lease.left + MEMORY)
  return { 'done', lease.left }
end

-- Releases the lock, unless a later attempt of token has taken it.
function operations.release(s, token, attempt, fence, text)
  attempt = tonumber(attempt)
  local lease = find(s, token)
  if attempt == FINISHED then redis.call('del', WITNESS) end
  if s.value and not lease and not s.grouped or last_attempt(s, token) > attempt then return { 'lost' } end
  if lease then
    fit(s)
    remember_end(s, lease, fence, text)
    remove(s, lease)
  end
  redis.call('hset', META, 'token', token, 'attempt', attempt)
  fit(s)
  if not lease then return { 'lost' } end
  if attempt == FINISHED then announce(token) end
  return { 'done' }
end

-- Stores how the run ended, and turns it into a detached holder whose lease ends in ms.
function operations.detach(s, token, slot, fence, text, ms, owner, name)
  local lease = find_slot(s, token, slot)
  if not lease then return { 'lost' } end
  if is_revoked(s, lease) then return operations.release(s, token, FINISHED, fence, text) end
  set_lease(s, lease, tonumber(ms))
  remember_end(s, lease, fence, text)
  clean(s)
  local record = lease.record
  if record then
    record.k, record.t, record.o, record.c, record.d = 'detached', lease.left, owner, FINISHED, true
    store_record(lease)
  else
    redis.call('hset', META, 'token', token, 'attempt', FINISHED, 'owner', claim(token, lease.left, owner))
  end
  index(name, lease.left + MEMORY)
  redis.call('del', WITNESS)
  announce('detached:' .. token)
  return { 'done' }
end

-- Tells the holder to stop. It learns that from its next renewal.
function operations.revoke(s, token, name)
  local lease = find(s, token)
  if not lease then return { 'lost' } end
  if is_revoked(s, lease) then return { 'done' } end
  if lease.record then
    lease.record.r, lease.record.revoker = true, name
    store_record(lease)
  else
    redis.call('hset', META, 'revoked', token, 'revoker', token .. ' ' .. name)
  end
  return { 'done' }
end

-- Forgets a lock that is free, or that token holds for this purpose. The keys after FORGOTTEN are the queue of format 1.
function operations.forget(s, token, name)
  if s.value and s.value ~= token then return { 'busy' } end
  view_period(PERIOD) -- fails if the key does not belong to dlock
  redis.call('zrem', INDEX, name)
  for _, key in ipairs({ HOLDERS, unpack(KEYS, 8) }) do redis.pcall('zremrangebyscore', key, '-inf', '+inf') end
  redis.call('del', LOCK, META, PERIOD)
  redis.call('set', FORGOTTEN, 1, 'px', FORGOTTEN_MS)
  if (tonumber(s.m.f) or 0) >= micros then -- this server's clock cannot replace the fencing token yet
    redis.call('hset', META, 'f', s.m.f)
    redis.call('pexpire', META, math.ceil((s.m.f - micros) / 1000) + 1000)
  end
  announce(token)
  return { 'done' }
end

local function inspect(first)
  local s, refusal = load(first)
  return refusal or { 'done', view(s), view_period(KEYS[first + 3]) }
end

-- The operation view returns an answer for each of several locks, which have four keys each.
if ARGV[1] == 'view' then
  local list = {}
  for first = 1, #KEYS, 4 do
    local ok, answer = pcall(inspect, first)
    list[#list + 1] = ok and answer or { 'unreadable' }
  end
  return { 'done', list }
end

local s, refusal = load(1)
return refusal or operations[ARGV[1]](s, unpack(ARGV, 2))
