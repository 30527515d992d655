-- The workload XENON_WORKLOAD with an application's error handling: it retries a transaction, on a new connection unless the
-- error was 1213. Prints "commit THREAD" for each transaction, and "error CODE" for each 1213 and for a transaction's first
-- other error. Further errors of that transaction only reflect how often it is retried.

require(os.getenv("XENON_WORKLOAD"))

local ffi = require("ffi")
ffi.cdef("int usleep(unsigned int);")

local DEADLOCK = 1213
local RETRY_US = 10000
local transaction = event

local function report(kind, number)
   io.write(kind .. " " .. number .. "\n")
   io.flush()
end

-- Makes sysbench raise every SQL error as a table with its code.
function sysbench.hooks.sql_error_ignorable()
   return true
end

local function reconnect()
   repeat
      con:disconnect()
      ffi.C.usleep(RETRY_US)
   until pcall(thread_init)
end

function event(thread)
   local has_failed = false
   while true do
      local committed, failure = pcall(transaction)
      if committed then
         return report("commit", thread)
      end
      local code = failure.sql_errno or 0
      if code == DEADLOCK or not has_failed then
         report("error", code)
      end
      if code ~= DEADLOCK then
         has_failed = true
         reconnect()
      end
   end
end
