-- The requests of a flood, for wrk. Its arguments are the kind of flood, the table, a seed, a file and a rate.

local TEXT_BYTES, LARGE_BYTES = 270, 300000
-- Gets read the keys from 1 to this. Large puts replace them, so that they don't fill the disk.
local FIXED_KEYS = 50
local letters, make_body, table_name
local prepared = {}

local function item(key, bytes)
  local from = math.random(#letters - bytes)
  local text = letters:sub(from, from + bytes - 1)
  return ('{"id":{"S":"%d"},"other":{"S":"%d"},"text":{"S":"%s"}}'):format(key, math.random(1000), text)
end

local function new_item() return item(math.random(1e12), TEXT_BYTES) end
local function on_table(fields) return ('{"TableName":"%s",%s}'):format(table_name, fields) end
local function get() return on_table(('"Key":{"id":{"S":"%d"}}'):format(math.random(FIXED_KEYS))) end

local function batch()
  local writes = {}
  for number = 1, 25 do writes[number] = ('{"PutRequest":{"Item":%s}}'):format(new_item()) end
  return ('{"RequestItems":{"%s":[%s]}}'):format(table_name, table.concat(writes, ","))
end

local KINDS = {
  ["scans"] = { "Scan", function() return on_table('"TotalSegments":16,"Segment":' .. math.random(0, 15)) end },
  ["puts"] = { "PutItem", function() return on_table('"Item":' .. new_item()) end },
  ["batches"] = { "BatchWriteItem", batch },
  ["gets"] = { "GetItem", get },
  ["large puts"] = { "PutItem", function() return on_table('"Item":' .. item(math.random(FIXED_KEYS), LARGE_BYTES)) end },
  ["large gets"] = { "GetItem", get },
  ["searches"] = { "SearchVectors", function() return prepared[math.random(#prepared)] end },
}

-- Batches with unprocessed items have the status 200, but count as refused. Global, so that `done` can read it.
incomplete = 0

-- Returns a `delay` for wrk: the milliseconds until the next request is due, by a fixed schedule.
local function schedule(per_second)
  local ffi = require("ffi")
  ffi.cdef("int clock_gettime(int clock, long *time);")
  local MONOTONIC, time, due = 1, ffi.new("long[2]"), nil
  return function()
    ffi.C.clock_gettime(MONOTONIC, time)
    local now = tonumber(time[0]) * 1e3 + tonumber(time[1]) / 1e6
    due = (due or now) + 1e3 / per_second
    return math.max(0, due - now)
  end
end

function init(arguments)
  local rate = tonumber(arguments[5])
  if rate > 0 then delay = schedule(rate) end
  local kind = KINDS[arguments[1]]
  make_body, table_name = kind[2], arguments[2]
  math.randomseed(tonumber(arguments[3]))
  for body in io.lines(arguments[4]) do prepared[#prepared + 1] = body end
  local each = {}
  local count = arguments[1] == "large puts" and LARGE_BYTES + 50000 or 50000
  for number = 1, count do each[number] = string.char(96 + math.random(26)) end
  letters = table.concat(each)
  wrk.method = "POST"
  wrk.headers["Content-Type"] = "application/x-amz-json-1.0"
  wrk.headers["X-Amz-Target"] = "DynamoDB_20120810." .. kind[1]
  if make_body == batch then
    response = function(status, _, body)
      if status == 200 and body:find("PutRequest", 1, true) then incomplete = incomplete + 1 end
    end
  end
end

function request() return wrk.format(nil, nil, nil, make_body()) end

local only_thread
function setup(thread) only_thread = thread end

-- The last line of the output: served requests, failed ones, and microseconds.
function done(summary)
  local errors = summary.errors
  local refused = errors.status + only_thread:get("incomplete")
  print(summary.requests - refused, refused + errors.connect + errors.read + errors.write, summary.duration)
end
