-- Returns the period. With arguments, it replaces the period of the version old by text, and keeps it for ms.

local name, old, text, ms = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])

local period = redis.call('hget', STATE, 'period') or ''
if #period > MAX_RECORD then return redis.error_reply('TOOLARGE period') end
if not text or old ~= string.match(period, '^%S*') then return { 'state', micros, period } end
keep(name, ms)
-- The clock keeps versions from repeating after the lock was forgotten.
redis.call('hset', STATE, 'period', string.format('%.0f ', math.max((tonumber(old) or 0) + 1, clock)) .. text)
redis.call('pexpireat', STATE, kept) -- a client of format 1 may have shortened it
return { 'done', micros }
