-- Returns the state of the lock, and changes nothing.

local period = redis.call('hget', STATE, 'period') or ''
if #period > MAX_RECORD then return redis.error_reply('TOOLARGE period') end
local waiters, alive = old_queue and old_waiters() or {}, false
for position = 0, (queued or 0) - 1, BATCH do
  local some
  some, alive = live_waiters(position)
  for _, record in ipairs(some) do waiters[#waiters + 1] = record end
end
return { 'state', micros, fence or '0', last or '', holders(-1), waiters, tracked or '', period, alive and 1 or 0, size }
