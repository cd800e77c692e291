-- Lets a pause outlast an eviction. A pause is the exclusive lock of a dlock acquire.
--
-- LOCK has to expire, since earlier releases rely on that, so a full server may evict it. The record of a pause therefore also has
-- the end of its lease, as the field pause_end of its owner. Every release removes that record with the lock. Other locks don't
-- get the field:
--
--   - Other programs share a plain key, and release it by deleting it, which looks like an eviction.
--   - A running job must learn that its key was gone, because another program may have held the lock meanwhile.
--   - An earlier release can't release a lock without LOCK, so its own locks still end with that key.

local PAUSE_END = ',"pause_end":(%d+)'

-- Returns the end of the holder's lease if it's a pause. With --min-hold, the lease may have been shortened.
local function pause_end()
  return holder and not owner_has(holder, 'min_hold') and tonumber(string.match(holder, PAUSE_END))
end

-- Notes that the lease of the exclusive holder ends in ms, if it's a pause.
local function note_pause(ms)
  local namespaced = LOCK .. ':m' == STATE
  if not namespaced or not string.find(holder or '', '^%S+ %d+ %- exclusive %d+ detached ') then return end
  holder, changed = with_owner(string.gsub(holder, PAUSE_END, ''), 'pause_end', string.format('%.0f', now + ms)), true
end

-- Returns the token of a pause whose LOCK is gone before its end, and the ms left. Without a lasting STATE, the pause is lost
-- like any other lock.
local function evicted_pause()
  local till = not value and pause_end()
  if till and till > now and is_lasting() then return string.match(holder, '^%S+'), till - now end
end
