"""The Lua actions of HAProxy's configuration, for what its rules cannot do. Pure.

`unanswered` is for `delivery`. `maintenance` sends a page as it is: a rule would write its line breaks as `%0A`.
"""

from covey import limits

SCRIPT_FILE = "actions.lua"
SCRIPT = f"""\
-- Written by Covey's agent.
core.register_action("unanswered", {{"tcp-res"}}, function(txn)
    if not txn.req:may_recv() and not txn.req:is_full() then
        return -- the client has left
    end
    local status, text = 502, "the task has not answered\\n"
    if txn.f:date(0, "ms") - txn:get_var("txn.sent_ms") >= txn.f:cur_server_timeout() then
        status, text = 504, "the task has not answered in time\\n"
    end
    txn:done({{status = status, body = text, headers = {{["content-type"] = {{"text/plain"}}}}}})
end)

core.register_action("maintenance", {{"http-req"}}, function(txn)
    txn:done({{status = 503, body = txn:get_var("txn.html"), headers = {{
        ["content-type"] = {{"text/html; charset=utf-8"}},
        ["cache-control"] = {{"no-store"}},
        ["retry-after"] = {{"{limits.maintenance_retry_after_s}"}},
    }}}})
end)
"""
