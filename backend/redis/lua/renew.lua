-- Extends the lease of token to ttl ms from now.

local token, name, ttl = ARGV[1], ARGV[2], tonumber(ARGV[3])

local record = holder_of(token)
if not record then return answer_lost(token) end -- without clean, so that waiters still see what has vanished
local number, flag, before, kind = string.match(record, '^%S+ (%d+) (%S+) %S+ (%d+) (%S+)')
if flag == 'revoked' then return { 'revoked', micros, record } end
-- This comes first, since it needs no memory: on a full server, the other writes fail if they are the first ones.
local left = extend(token, ttl, kind == 'run' and before == ARGV[3])
clean()
keep(name, left)
if flag == 'offered' or before ~= ARGV[3] then store_holder(token, record, '-', ARGV[3]) end
if pause_end() then note_pause(left) end
save()
return { 'held', micros, number or '0', left }
