-- Continues take.lua if its short script has not returned. scripts.go puts the common files in between.

local token, ttl, request, name, stay = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4], tonumber(ARGV[5])
local mode = string.match(request, '^%S+')
local lost_lease = tonumber(ARGV[7]) or 0

local record = holder_of(token)
local granted = record and not string.find(record, '^%S+ %d+ offered ') -- by an earlier request of this token
local witness = not granted and redis.call('get', WITHDRAWN)
if witness == '1' then return { 'withdrawn', micros } end

-- The witness stays until the release, since this answer may get lost.
local function answer_held(number, left)
  note_pause(left)
  save()
  return { 'held', micros, number, left, last or '', tracked or '' }
end

-- With poll, the waiter cannot join the queue, and must ask again after that time.
local function answer_busy(ahead, poll)
  save()
  local answer = { 'busy', micros, ahead, poll or pause(mode), holders(16) }
  if stay >= 0 then answer[6], answer[7] = observe(witness, poll and 0 or stay, ahead) end
  if stay <= 0 or poll then require_writable() end -- a waiter in the queue has written
  return answer
end

local vanished = not granted and lost_lease > 0 and has_vanished(witness)
raise_fence(seen_fence)
clean()
if vanished then
  if record then finish(token, '') end
  record = nil
  if not cover(name, lost_lease) then
    remove_waiter(token)
    save()
    return { 'vanished', micros }
  end
end
if record then
  local number, flag, present = string.match(record, '^%S+ (%d+) (%S+) (%S+)')
  if present and present ~= mode then return { 'mode', micros, present } end
  if flag == 'revoked' then return { 'revoked', micros, record } end
  if owner_has(record, 'min_hold') then return { 'withdrawn', micros } end
  local left = extend(token, ttl)
  keep(name, left)
  if not number then -- the record was lost
    record = new_holder(token, request, '-')
    number = fence
  end
  store_holder(token, record, '-', ttl)
  return answer_held(number, left)
end
if held and held ~= mode and string.find(held, '^slots') and string.find(mode, '^slots') then
  return { 'slots', micros, held, mode }
end

-- Clients of format 1 fail, and lose their lock, while QUEUE is a list.
if old_queue or old_held and not waiting then
  if not admits(mode) then return answer_busy(stay <= 0 and old_queue and #old_waiters() or 0, POLL) end
  keep(name, ttl)
  return answer_held(grant(token, request, ttl, '-'), ttl)
end

-- A full server may have evicted QUEUE, but not STATE.
local since = waiting and redis.call('lpos', QUEUE, token) and string.match(redis.call('hget', STATE, 'w:' .. token) or '', '^%d+ (%d+)')
if not since then
  if stay <= 0 and waiting then promote() end -- waiters that are gone must not keep the lock from others
  local waiters = waiting and redis.call('llen', QUEUE) or 0
  if waiters == 0 and admits(mode) then
    keep(name, ttl)
    return answer_held(grant(token, request, ttl, '-'), ttl)
  end
  if stay <= 0 then return answer_busy(waiters > 0 and #live_waiters(0) + math.max(waiters - BATCH, 0) or 0) end
  if publish(token, 'test') == 0 then
    require_writable()
    return { 'unreached', micros }
  end
end
stay = math.max(stay, 0)
keep(name, math.max(stay, ttl))
if not since then
  waiting = true
  save() -- before the queue grows, so that the short scripts are not used
  redis.call('rpush', QUEUE, token)
  redis.call('pexpireat', QUEUE, kept)
end
redis.call('hset', STATE, 'w:' .. token, now + stay .. ' ' .. (since or now) .. ' ' .. request)
if held == 'foreign' then redis.call('hset', STATE, 'foreign', now) end
local number = promote(token)
if number then return answer_held(number, ttl) end
return answer_busy(redis.call('lpos', QUEUE, token) or 0)
