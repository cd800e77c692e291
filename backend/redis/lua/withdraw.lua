-- Removes token from the queue, and releases what it holds. If a request to take the lock may still arrive, it finds
-- its token withdrawn for block ms.

local token, block = ARGV[1], tonumber(ARGV[2])

clean()
local record = holder_of(token)
if record then finish(token, '') end
remove_waiter(token)
if block then withdraw(block) else redis.call('del', WITHDRAWN) end
promote()
save()
return { 'done', micros }
