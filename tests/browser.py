"""Headless Chromium, for the checks of the page."""
import json, os, re, shutil, subprocess, sys, time
from urllib.request import Request, urlopen

ARGUMENTS = ["--headless=new", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
             "--disable-component-update", "--disable-sync"]


class Browser:
    """A browser behind ChromeDriver, which chooses its port and prints it. All its files are in the folder `home`."""

    def __init__(self, home, preferences={}):
        program = shutil.which("chromium") or sys.exit("there is no chromium on PATH")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("XDG_")} | {"HOME": home}
        self.driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True, env=environment)
        port = next(found[1] for line in self.driver.stdout if (found := re.search(r"successfully on port (\d+)", line)))
        self.path = f"http://127.0.0.1:{port}/session"
        arguments = ARGUMENTS + [f"--user-data-dir={home}/profile"] + ["--no-sandbox"] * (os.geteuid() == 0)
        options = {"goog:chromeOptions": {"binary": program, "args": arguments, "prefs": preferences}}
        self.path += "/" + self.ask("", capabilities={"alwaysMatch": options})["sessionId"]

    def ask(self, command, **body):
        request = Request(self.path + command, json.dumps(body).encode(), {"Content-Type": "application/json"})
        with urlopen(request, timeout=30) as answer:
            return json.load(answer)["value"]

    def run(self, script):
        return self.ask("/execute/sync", script=script, args=[])

    def tell(self, command, **parameters):
        return self.ask("/goog/cdp/execute", cmd=command, params=parameters)

    def show(self, width, scheme):
        self.tell("Emulation.setDeviceMetricsOverride", width=width, height=900, deviceScaleFactor=1, mobile=width < 500)
        self.tell("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def end(self):
        try:
            urlopen(Request(self.path, method="DELETE"), timeout=10).close()
        finally:
            self.driver.terminate()
            self.driver.wait()


def wait_for(what, browser, script, seconds=30.0):
    """Waits until a script returns something that is true."""
    end = time.monotonic() + seconds
    while not (found := browser.run(script)):
        if time.monotonic() > end:
            sys.exit(f"page: not within {seconds} s: {what}. It shows:\n{browser.run('return document.body.innerText')}")
        time.sleep(0.1)
    return found
