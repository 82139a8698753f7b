"""Headless Chromium, for the checks of the page."""
import base64, json, os, re, shutil, subprocess, sys, time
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


# The smallest contrast of any visible text with what is behind it, as WCAG 2 defines it, and the text.
CONTRAST = """
const light = color => {
  const [r, g, b] = color.match(/[\\d.]+/g).map(c => c / 255).map(c => c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4);
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
};
const behind = element => {
  const color = element ? getComputedStyle(element).backgroundColor : "rgb(255, 255, 255)";
  return /, 0\\)$/.test(color) ? behind(element.parentElement) : color;
};
const texts = [...document.body.querySelectorAll("*")].filter(it => it.checkVisibility() && [...it.childNodes].some(
  node => node.nodeType === Node.TEXT_NODE && node.data.trim()));
return texts.map(it => {
  const [low, high] = [light(getComputedStyle(it).color), light(behind(it))].sort((one, other) => one - other);
  return [(high + 0.05) / (low + 0.05), it.textContent];
}).sort((one, other) => one[0] - other[0])[0];
"""


def look(browser, name, folder):
    """Checks that the page can be read on wide and narrow screens, light and dark."""
    for width, scheme in [(1000, "light"), (1000, "dark"), (360, "light"), (360, "dark")]:
        browser.show(width, scheme)
        wide = browser.run("return document.documentElement.scrollWidth")
        if wide > width:
            sys.exit(f"page: {name}: {wide} pixels wide on a screen of {width}")
        contrast, text = browser.run(CONTRAST)
        if contrast < 4.5:
            sys.exit(f"page: {name}, {scheme}: a contrast of {contrast:.1f} to 1: {text}")
        if folder:
            picture = browser.tell("Page.captureScreenshot", captureBeyondViewport=True)["data"]
            with open(f"{folder}/{name}-{width}-{scheme}.png", "wb") as file:
                file.write(base64.b64decode(picture))
