"""Looks at the pages of both kinds of cluster in headless Chromium, while all is well and after two of five nodes were killed.
`tests/http.sh` calls it.

    python3 tests/page_cluster.py PROGRAM PORT GROUPS [FOLDER]

The nodes use ports from PORT to PORT + 110. With FOLDER, pictures of the pages are written there.
"""
import json, subprocess, sys, tempfile

from browser import Browser, look, wait_for

program, port, groups, folder = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), next(iter(sys.argv[4:]), None)
patience = 60 + groups // 10


def check(browser, home, kind, nodes):
    def run(words):
        return subprocess.run([program, *words.split()], cwd=home, text=True, capture_output=True)

    def shows(what, script):
        return wait_for(f"{kind}: {what}", browser, f"const h1 = document.querySelector('h1'); return {script}", patience)

    assert run(f"init --cluster --no-tls --nodes 5 --port {port} --tolerates {kind}").returncode == 0
    for n in range(1, 6):
        words = f"serve --config node{n}.toml --http 127.0.0.1:{port + 4 + n}"
        nodes.append(subprocess.Popen([program, *words.split()], cwd=home, stderr=open(f"{home}/{n}.log", "w")))
    plain = f"--nodes 127.0.0.1:{port}"
    signed = plain if kind == "crash" else "--config node1.toml --key keys/operator.key"
    for words in [f"group create 1-{groups} {signed}", f"lease acquire db --holder admin --for 1h --group {groups} {plain}"]:
        ran = run(f"{words} --timeout {patience}s")
        assert ran.returncode == 0, ran

    browser.ask("/url", url=f"http://127.0.0.1:{port + 5}/")
    shows("a green page", f"h1.className === 'good' && h1.innerText.startsWith('Groups: {groups:,};')")
    look(browser, f"{kind}-{groups}-well", folder)
    browser.run(f"const it = document.querySelector('#search'); it.value = {groups}; it.oninput(); document.querySelector('#sets a').click()")
    shows("the page of the last group", "h1?.className === 'good' && document.querySelector('#leases')?.innerText.includes('admin')")
    browser.run("document.querySelector('nav a').click()")

    for node in nodes[3:]:
        node.kill()
    shows("a red page", "h1?.className === 'bad' && h1.innerText.includes('no quorum') && document.querySelector('#complaints').innerText.includes('nodes 4, 5')")
    look(browser, f"{kind}-{groups}-sick", folder)
    states = browser.run("return [...document.querySelectorAll('#sets tr')].filter(it => it.cells.length > 1).map(it => it.querySelectorAll('.down').length)")
    assert states[0] == 2 and states[-1] < 2, states
    worst = int(browser.run("const it = document.querySelector('#sets a'); it.click(); return it.innerText"))
    shows("the page of a sick group", "h1?.className === 'bad' && document.querySelector('#detail')?.innerText.includes('2 of')")
    look(browser, f"{kind}-{groups}-group", folder)

    # The page is right, and the commands say the same.
    assert run(f"data add probe 1 --group {worst} --timeout 1s {plain}").returncode == 3
    assert "no quorum without nodes 4, 5" in run(f"status --timeout 2s {plain}").stdout
    listed = map(json.loads, run(f"group list --json --timeout 2s {plain}").stdout.splitlines())
    assert next(it for it in listed if it.get("group") == worst)["lacks"] == [4, 5]


for kind in ["crash", "byzantine"]:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        browser, nodes = Browser(home), []
        try:
            check(browser, home, kind, nodes)
        finally:
            for node in nodes:
                node.kill(), node.wait()
            browser.end()
