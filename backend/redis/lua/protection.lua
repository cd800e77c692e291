-- Returns whether period.lua could protect one more record from eviction. It changes nothing, since no request has this WITHDRAWN.

if not evicts_only_expiring() or not persist(WITHDRAWN) then return { 'denied', micros } end
return { has_room_to_last() and 'done' or 'full', micros }
