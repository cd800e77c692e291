-- What decides whether STATE may lose its expiry, so that the server can't evict it. See period.lua.

-- Lock names with a date or an ID would otherwise fill the server. check_eviction.go has the same number.
local MAX_LASTING = 1000

-- Asks first where the server can tell, since a refusal would go into its ACL log.
local function may_run(...) return select(2, pcall(redis.acl_check_cmd, ...)) ~= false end

-- Reports whether the server evicts keys, but only those that expire. It returns nil if a script can't find that out.
local function evicts_only_expiring()
  local memory = may_run('info') and redis.pcall('info', 'memory')
  if type(memory) ~= 'string' then return nil end
  return string.find(memory, 'maxmemory_policy:volatile', 1, true) ~= nil
end

-- Removes the expiry of a key, and reports whether the server allows that.
local function persist(key) return may_run('persist', key) and type(redis.pcall('persist', key)) == 'number' end

local function has_room_to_last() return not redis.call('zrangebyscore', INDEX, NEVER, NEVER, 'limit', MAX_LASTING - 1, 1)[1] end
