"""Looks at the page of a group of three nodes in headless Chromium, kills the leader, and then one more node.
`tests/http.sh` calls it.

    python3 tests/page.py PORT PROCESS1 PROCESS2 PROCESS3 [FOLDER]

Node N answers HTTP on PORT + N, and has the process id PROCESSN. With FOLDER, pictures of the
page are written there.
"""
import os, signal, sys, tempfile, time
from urllib.request import Request, urlopen

from browser import Browser, look, wait_for


def open_beside_leader(browser, port):
    """Opens the page of a node that does not lead. Returns the numbers of that node, of the leader and of the third node."""
    node = 1
    while True:
        browser.ask("/url", url=f"http://127.0.0.1:{port + node}/")
        leads = "return document.querySelector('h1').innerText.match(/^Node (\\d) leads$/)"
        leader = int(wait_for("a leader", browser, leads)[1])
        if leader != node:
            return node, leader, 6 - node - leader
        node = node % 3 + 1


def check_tabs(browser):
    """Seven tabs are more than a browser has connections to one host. Each of them shows the leases."""
    tabs = []
    for _ in range(6):
        tabs.append(browser.tell("Target.createTarget", url=browser.run("return location.href"))["targetId"])
    for tab in tabs:
        browser.ask("/window", handle=tab)
        wait_for("leases in each tab", browser, "return document.getElementById('leases')?.innerText.includes('<b>bold</b>')")
    for tab in tabs[:-1]:
        browser.tell("Target.closeTarget", targetId=tab)


def check_pages(browser, port):
    """The page searches, and shows a hundred leases at a time."""
    for number in range(130):
        body = b'{"holder": "ann", "duration_ms": 3600000}'
        urlopen(Request(f"http://127.0.0.1:{port + 1}/v1/leases/page/{number:03}", body, method="PUT"), timeout=30).close()
    shows = lambda first, count: wait_for(f"{count} leases from {first} on", browser, f"""
        const rows = document.getElementById('leases').rows;
        return rows.length === {count} && rows[0].innerText.startsWith('{first}')""")
    search = "const it = document.getElementById('search'); it.value = '{}'; it.dispatchEvent(new Event('input'))".format
    browser.run(search("page/"))
    shows("page/000", 100)
    for button, first, count in [("next", "page/100", 30), ("previous", "page/000", 100)]:
        browser.run(f"document.getElementById('{button}').click()")
        shows(first, count)
    browser.run(search("page/12"))
    shows("page/120", 10)
    pod = "pods/of/a/very/long/namespace/scheduler-7d4b9c6f58-{}".format
    for number in range(3):
        urlopen(Request(f"http://127.0.0.1:{port + 1}/v1/leases/{pod(number)}", body, method="PUT"), timeout=30).close()
    browser.run(search(pod(1)))
    shows(pod(1), 3)


def check(browser, port, processes, folder):
    open_beside_leader(browser, port)
    wait_for("three nodes", browser, "return document.getElementById('nodes').innerText.match(/^node [123]\\b/gm)?.length === 3")
    for part in ("leases", "events"):
        has_text = f"return document.getElementById('{part}').innerText.includes('<b>bold</b>')"
        wait_for(f"the holder's name among the {part}", browser, has_text)
    if browser.run("return document.querySelector('b')"):
        sys.exit("page: a name became markup")
    look(browser, "three", folder)
    check_tabs(browser)
    check_pages(browser, port)

    _, leader, other = open_beside_leader(browser, port)
    os.kill(processes[leader - 1], signal.SIGKILL)
    killed = time.monotonic()
    another = f"""
        const leads = document.querySelector('h1').innerText.match(/^Node (\\d+) leads$/);
        const dead = [...document.querySelectorAll('#nodes tr')].find(row => /^node {leader}\\b/.test(row.innerText));
        return leads && leads[1] !== '{leader}' && dead && dead.innerText.includes('no answer') && leads[1]"""
    new = wait_for("another leader, and a node without an answer", browser, another)
    print(f"page: node {new} leads {time.monotonic() - killed:.1f} s after node {leader} was killed")
    look(browser, "two", folder)

    os.kill(processes[other - 1], signal.SIGKILL)
    wait_for("no leader", browser, "return document.querySelector('h1').innerText === 'No leader answers'")
    wait_for("old leases", browser, "return document.querySelector('#late').innerText.includes('reaches no quorum')")
    look(browser, "one", folder)


def main(port, *processes, folder=None):
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        browser = Browser(home)
        try:
            check(browser, port, processes, folder)
        finally:
            browser.end()


main(*map(int, sys.argv[1:5]), folder=next(iter(sys.argv[5:]), None))
