-- The requests of a flood, for wrk. Its arguments are the kind of flood, the table, a seed, a file, a rate
-- and a file of keys. `Flood` in clients.py explains them.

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

local function batch_of(nth_item)
  local writes = {}
  for number = 1, 25 do writes[number] = '{"PutRequest":{"Item":' .. nth_item(number) .. '}}' end
  return ('{"RequestItems":{"%s":[%s]}}'):format(table_name, table.concat(writes, ","))
end

-- The kinds "known …" all use the keys from 1 to this, as bench/requests does.
local KNOWN_KEYS = 100000

local function known_items(count)
  local before = math.random(0, KNOWN_KEYS - count)
  return function(number) return item(before + number, TEXT_BYTES) end
end

local function transaction()
  local nth_item, puts = known_items(3), {}
  for number = 1, 3 do puts[number] = '{"Put":' .. on_table('"Item":' .. nth_item(number)) .. '}' end
  return '{"TransactItems":[' .. table.concat(puts, ",") .. ']}'
end

-- A record is an item that compresses like real data: random text, and attributes that all records share. Each KB
-- beyond the first adds both, so that all sizes compress about equally well.
local FIRST_TEXT_BYTES, FURTHER_TEXT_BYTES, RECORD_KEYS = 569, 730, 1e9
local record_text_bytes
local STATES = { "waiting", "sent", "loaded", "arrived", "cancelled", "accepted", "delayed", "complete" }
-- A batch writes the 25 keys after a random number, and appends that number to the file of keys.
local attribute_lists, batch_starts, keys_file = {}, {}, nil

local function prepare_records(keys_path, kilobytes, is_loading)
  letters, record_text_bytes = prepared[1], FIRST_TEXT_BYTES + (kilobytes - 1) * FURTHER_TEXT_BYTES
  local padding = (" "):rep((kilobytes - 1) * (1000 - FURTHER_TEXT_BYTES))
  for number = 1, 4096 do
    local each = {}
    for leg = 1, 12 do
      each[leg] = ('"status_of_the_delivery_leg_%d":{"S":"%s%s"}'):format(leg, STATES[math.random(#STATES)], leg == 1 and padding or "")
    end
    attribute_lists[number] = table.concat(each, ",")
  end
  if is_loading then
    keys_file = assert(io.open(keys_path, "a"))
    -- Several processes append to it.
    keys_file:setvbuf("line")
  else
    for start in io.lines(keys_path) do batch_starts[#batch_starts + 1] = tonumber(start) end
  end
end

local function record(key)
  local from = math.random(#letters - record_text_bytes)
  local text = letters:sub(from, from + record_text_bytes - 1)
  return ('{"id":{"S":"k%d"},"t":{"S":"%s"},%s}'):format(key, text, attribute_lists[math.random(#attribute_lists)])
end

local function record_batch()
  local start = math.random(RECORD_KEYS)
  keys_file:write(start .. "\n")
  return batch_of(function(number) return record(start + number) end)
end

local function loaded_key() return batch_starts[math.random(#batch_starts)] + math.random(25) end
local function with_loaded_key(fields) return function() return on_table(fields:format(loaded_key())) end end

local KINDS = {
  ["scans"] = { "Scan", function() return on_table('"TotalSegments":16,"Segment":' .. math.random(0, 15)) end },
  ["puts"] = { "PutItem", function() return on_table('"Item":' .. new_item()) end },
  ["batches"] = { "BatchWriteItem", function() return batch_of(new_item) end },
  ["gets"] = { "GetItem", get },
  ["large puts"] = { "PutItem", function() return on_table('"Item":' .. item(math.random(FIXED_KEYS), LARGE_BYTES)) end },
  ["large gets"] = { "GetItem", get },
  ["known gets"] = { "GetItem", function() return on_table(('"Key":{"id":{"S":"%d"}}'):format(math.random(KNOWN_KEYS))) end },
  ["known puts"] = { "PutItem", function() return on_table('"Item":' .. known_items(1)(1)) end },
  ["known batches"] = { "BatchWriteItem", function() return batch_of(known_items(25)) end },
  ["known transactions"] = { "TransactWriteItems", transaction },
  ["searches"] = { "SearchVectors", function() return prepared[math.random(#prepared)] end },
  ["record batches"] = { "BatchWriteItem", record_batch },
  ["record puts"] = { "PutItem", function() return on_table('"Item":' .. record(math.random(RECORD_KEYS))) end },
  ["record overwrites"] = { "PutItem", function() return on_table('"Item":' .. record(loaded_key())) end },
  ["record gets"] = { "GetItem", with_loaded_key('"Key":{"id":{"S":"k%d"}}') },
  ["record consistent gets"] = { "GetItem", with_loaded_key('"ConsistentRead":true,"Key":{"id":{"S":"k%d"}}') },
  ["record queries"] = {
    "Query", with_loaded_key('"KeyConditionExpression":"id = :id","ExpressionAttributeValues":{":id":{"S":"k%d"}}'),
  },
  ["record scans"] = { "Scan", with_loaded_key('"Limit":100,"ExclusiveStartKey":{"id":{"S":"k%d"}}') },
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
  if arguments[1]:find("^record") then prepare_records(arguments[6], tonumber(arguments[7]), make_body == record_batch) end
  wrk.method = "POST"
  wrk.headers["Content-Type"] = "application/x-amz-json-1.0"
  wrk.headers["X-Amz-Target"] = "DynamoDB_20120810." .. kind[1]
  if kind[1] == "BatchWriteItem" then
    response = function(status, _, body)
      if status == 200 and body:find("PutRequest", 1, true) then incomplete = incomplete + 1 end
    end
  end
end

function request() return wrk.format(nil, nil, nil, make_body()) end

local only_thread
function setup(thread) only_thread = thread end

-- The last line of the output: served requests, failed ones, the duration and the p99, both in microseconds.
function done(summary, latency)
  local errors = summary.errors
  local refused = errors.status + only_thread:get("incomplete")
  local failed = refused + errors.connect + errors.read + errors.write
  print(summary.requests - refused, failed, summary.duration, latency:percentile(99))
end
