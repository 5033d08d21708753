#!/usr/bin/python3
"""A small browser with Debian's WebKitGTK, which a test controls: one JSON order a line on stdin,
and one JSON answer a line on the file descriptor 3. The argument is the profile's folder.

WebKitWebDriver with MiniBrowser would do the same, but it forgets what its pages have stored."""
import json
import os
import sys

import gi

gi.require_version("Gtk", "3.0")
gi.require_version("WebKit2", "4.1")
from gi.repository import GLib, Gtk, WebKit2  # noqa: E402

out = os.fdopen(3, "w", buffering=1)
folder = sys.argv[1]
context = WebKit2.WebContext(
    website_data_manager=WebKit2.WebsiteDataManager(
        base_data_directory=os.path.join(folder, "data"), base_cache_directory=os.path.join(folder, "cache")
    )
)
# Only with this model pages are kept for the back button.
context.set_cache_model(WebKit2.CacheModel.WEB_BROWSER)
tabs = {}
CRASHED = "The page's process has crashed."


class Tab:
    def __init__(self):
        self.view = WebKit2.WebView(web_context=context)
        self.view.get_settings().set_property(
            "hardware-acceleration-policy", WebKit2.HardwareAccelerationPolicy.NEVER
        )
        self.view.get_settings().set_enable_write_console_messages_to_stdout(True)
        self.view.connect("load-changed", self.loaded)
        self.view.connect("load-failed", self.failed)
        self.view.connect("web-process-terminated", self.terminated)
        self.has_crashed = False
        self.loading = None
        self.window = Gtk.Window()
        self.window.add(self.view)
        self.window.show_all()

    def load(self, answer, start):
        self.has_crashed = False
        self.loading = answer
        start()

    def terminated(self, _, _reason):
        self.has_crashed = True

    def end_loading(self, **outcome):
        if self.loading is not None:
            answer, self.loading = self.loading, None
            answer(**outcome)

    def loaded(self, _, event):
        if event == WebKit2.LoadEvent.FINISHED:
            self.end_loading()

    def failed(self, _, _event, uri, error):
        # A page that was left while it fetched a chunk reports that cancellation when it returns
        # from the back/forward cache. It is shown nevertheless, and FINISHED follows.
        if error.code == WebKit2.NetworkError.CANCELLED and uri == self.view.get_uri():
            print(f"WebKit has cancelled a request of {uri}", file=sys.stderr)
            return
        self.end_loading(error=f"{uri}: {error.message}")

    def run(self, answer, script):
        def fail(message):
            answer(error=CRASHED if self.has_crashed else message)

        def done(view, result):
            try:
                answer(value=view.call_async_javascript_function_finish(result).to_string())
            except GLib.Error as error:
                # WebKit fails the pending scripts of a crashed page before it reports the crash.
                GLib.idle_add(fail, error.message)

        if self.has_crashed:
            return answer(error=CRASHED)
        self.view.call_async_javascript_function(script, -1, None, None, None, None, done)


def obey(order, answer):
    name, kind = order.get("tab"), order["kind"]
    if kind == "version":
        parts = (WebKit2.get_major_version(), WebKit2.get_minor_version(), WebKit2.get_micro_version())
        return answer(value=".".join(map(str, parts)))
    if kind == "open":
        tabs[name] = Tab()
        return answer()
    tab = tabs[name]
    if kind == "goto":
        tab.load(answer, lambda: tab.view.load_uri(order["text"]))
    elif kind == "reload":
        tab.load(answer, tab.view.reload)
    elif kind == "back":
        tab.load(answer, tab.view.go_back)
    elif kind == "show":
        for other in tabs.values():
            other.window.set_visible(other is tab)
        answer()
    elif kind == "run":
        tab.run(answer, order["text"])
    elif kind == "close":
        tabs.pop(name).window.destroy()
        answer()
    else:
        answer(error=f"There is no order {kind}.")


def readable(source, _condition):
    line = orders.readline()
    if not line:
        Gtk.main_quit()
        return False
    order = json.loads(line)
    obey(order, lambda **outcome: out.write(json.dumps({"id": order["id"], **outcome}) + "\n"))
    return True


# Without a buffer, no line waits in it while the loop watches the descriptor.
orders = open(0, "rb", buffering=0)
GLib.io_add_watch(orders, GLib.PRIORITY_DEFAULT, GLib.IOCondition.IN | GLib.IOCondition.HUP, readable)
Gtk.main()
for tab in tabs.values():
    tab.window.destroy()
# What the pages do when they are closed still reaches the other processes, which end with this one.
GLib.timeout_add(300, Gtk.main_quit)
Gtk.main()
