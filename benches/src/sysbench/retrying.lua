-- The workload XENON_WORKLOAD with an application's error handling: it retries a transaction, on a new connection unless the
-- error was 1213. Prints "commit THREAD" for each transaction, and "error CODE" for each 1213 and for a transaction's first
-- other error. Further errors of that transaction only reflect how often it is retried.
-- With XENON_LEDGER, each transaction also increments its thread's counter, and "miscount THREAD" reports a wrong value.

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

local ledger = os.getenv("XENON_LEDGER")
-- The counter's committed value. It is unknown at first, and after a lost connection.
local commits = nil

if ledger == "OwnRows" then
   -- The workloads choose nothing but their table with this function.
   function sysbench.rand.uniform()
      return sysbench.tid + 1
   end
end

if ledger then
   local plain_commit = commit
   function commit()
      local thread = sysbench.tid
      con:query("INSERT INTO ledger VALUES (" .. thread .. ", 1) ON DUPLICATE KEY UPDATE commits = commits + 1")
      local counter = tonumber(con:query_row("SELECT commits FROM ledger WHERE thread = " .. thread))
      if commits and counter ~= commits + 1 then
         report("miscount", thread)
      end
      commits = counter - 1
      plain_commit()
      commits = counter
   end
end

local function reconnect()
   commits = nil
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
