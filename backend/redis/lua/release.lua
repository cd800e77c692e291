-- Releases the lock. ARGV: token, the run to remember (empty if no command ran), and for how many ms to refuse the
-- token afterwards. The last one is missing unless an earlier request to take the lock may still arrive.
--
-- This short script needs few commands for the most frequent case: nobody waits for an exclusive lock, and the run
-- succeeded. In all other cases, release_busy.lua continues.
if not ARGV[3] and (ARGV[2] == '' or string.find(ARGV[2], ':0 ', 1, true)) and redis.call('get', KEYS[1]) == ARGV[1] then
  local version, simple = unpack(redis.call('hmget', KEYS[2], 'version', 'simple'))
  if tonumber(version) == FORMAT and (simple or '0') ~= '0' then
    redis.call('del', KEYS[1], KEYS[5])
    if ARGV[2] == '' then
      redis.call('hdel', KEYS[2], 'holder')
    else
      redis.call('hset', KEYS[2], 'holder', '', 'last', ARGV[2], 'tracked', string.match(ARGV[2], '^%d+'))
    end
    return 'done'
  end
end
