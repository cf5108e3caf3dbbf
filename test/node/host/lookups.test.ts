// Tests the recorder of a task's lookups, and the record that the host builds from its files.

import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { recorderError, recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import { earlierLines } from '../../../node/host/lookups/task-record.ts'
import type { ChunkStore } from '../../../node/staging/chunk-store.ts'
import { emptyManifest } from '../../../node/staging/stored-tree.ts'
import { isComplete } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { requireStrace } from '../../reliability/strace.ts'
import { named, run, start, withMounts } from './recorded-task.ts'

const t = suite('the recorder of lookups')

t('[MISS-1] a shell does not look up the previous directory of the wrappers', async (ctx) => {
  const OLDPWD = `${ctx.tmp()}/hidden`
  const { entries } = await run(ctx, 'true', { env: { OLDPWD } })
  assert.equal(
    (await entries()).filter(({ path }) => path === OLDPWD),
    [],
  )
})

t('[MISS-1] the recorder works here', async () => {
  assert.equal(await recorderError(true), undefined)
})

t('[MISS-1] failed lookups, listings and new directories have absolute paths', async (ctx) => {
  const { code, lines } = await start(
    ctx,
    `cat ../x.csv $'\\xc3\\xa9 "a">\\n1'; mkdir 's>b'; (cd 's>b'; ./tool; ls .; [ -x y ])
    echo >no/file; cat ../x.csv /proc/self/cwd/../z /dev/fd/7/w 7<.; mkdir -p p; exit 3`,
  )
  assert.equal(await code, 3)
  assert.equal(await lines(), [
    'missing /job/../x.csv',
    'needed /job/../x.csv',
    'missing /job/é "a">\n1',
    'needed /job/é "a">\n1',
    'claimed /job/s>b',
    'created /job/s>b',
    'missing /job/s>b/./tool',
    'needed /job/s>b/./tool',
    'listed /job/s>b',
    'missing /job/s>b/y',
    'unwritable /job/no/file',
    'missing /z',
    'needed /z',
    'missing /job/w',
    'needed /job/w',
    'created /job/p',
    'ensured /job/p',
  ])
})

/** Python code, and its lines in a directory with the files `a` and `b`. */
const uses = {
  'open("a", O_RDONLY); stat("b")': 'opened a, examined b',
  'open("a", O_WRONLY | O_TRUNC); open("a", O_RDONLY); stat("a")': 'written a',
  'open("n", O_RDWR | O_CREAT)': 'opened n, written n',
  'open("a", O_WRONLY | O_APPEND)': 'appended a',
  'open("a", O_RDWR | O_APPEND)': 'opened a, appended a',
  'ftruncate(open("a", O_WRONLY | O_APPEND), 0)': 'appended a, written a',
  'truncate("a", 0); truncate("b", 1)': 'written a, opened b, written b',
  'open("n", O_CREAT | O_EXCL); open("a", O_CREAT | O_EXCL)': 'claimed n, written n, examined a',
  'link("a", "n")': 'opened a, written a, claimed n, written n',
  'symlink("a", "n"); open("./n", O_RDONLY)': 'claimed n, written n, opened a',
  'symlink("x", "n"); stat("n")': 'claimed n, written n, missing n, missing x',
  'rename("a", "b")': 'opened a, deleted a, written b, deleted b',
  'open("a", O_WRONLY | O_TRUNC); rename("a", "n")': 'written a, deleted a, written n',
  'rename("x", "a")': 'missing x, needed x',
  'unlink("a"); stat("a")': 'deleted a',
  'lockf(open("a", O_WRONLY | O_APPEND), F_LOCK, 0)': 'appended a, locked a',
  'fcntl.flock(open("a", O_RDONLY), fcntl.LOCK_EX)': 'opened a, locked a',
  'chmod("a", stat("a").st_mode); chmod("b", 0o400)': 'examined a, opened b, written b',
  'listdir(); mkdir("n"); listdir(); stat("a")': 'created n, listed /job, examined a',
}

t('[MISS-1] the record shows how each file was used', async (ctx) => {
  for (const [use, expected] of Object.entries(uses)) {
    const script = `python3 -IS -c 'import fcntl\nfrom posix import *\ntry: ${use}\nexcept OSError: pass'`
    const { lines } = await run(ctx, script, { files: named('a b') })
    assert.equal([use, (await lines()).join(', ').replaceAll('/job/', '')], [use, expected])
  }
})

t(
  '[MISS-1] system directories have only failed searches, their results, and programs',
  async (ctx) => {
    const { entries } = await run(
      ctx,
      `cat /etc/nosuch/passwd /etc/passwd /etc/group /proc/nosuch; ./script
    cc -Wl,--dynamic-linker=/lib/nosuch.so main.c; ./a.out; true`,
      { files: { script: '#!/usr/bin/nosuch -x\n', 'main.c': 'int main() {}' } },
    )
    const lines = (await entries()).map(({ kind, path }) => `${kind} ${path}`)
    assert.equal(
      lines.filter((line) => /nosuch|etc.group/.test(line)),
      ['missing /etc/nosuch/passwd', 'missing /usr/bin/nosuch', 'missing /lib/nosuch.so'],
    )
    for (const path of ['/etc/passwd', realpathSync('/bin/cat')])
      assert.ok(lines.includes(`opened ${path}`))
  },
)

t('[MISS-1] a static program is seen, and its illegal instruction is noted', async (ctx) => {
  const source = `#include <signal.h>\n#include <unistd.h>
    int main() { access("input", 0); raise(SIGILL); }`
  const { lines } = await run(ctx, 'ulimit -c 0; cc -static main.c && ! ./a.out', {
    files: { 'main.c': source },
  })
  assert.equal((await lines()).slice(-2), ['missing /job/input', 'illegal /job/a.out'])
})

t("[MISS-1] paths in a task's own container are translated to the task's", async (ctx) => {
  const script =
    'bwrap --dev-bind / / --unshare-pid --proc /proc --tmpfs /opt --bind "$PWD/d" "/opt/a b" ' +
    'sh -c "cat a; : >/opt/own; cd /opt/a?b; rm b; cat c"'
  const { code, out, lines } = await start(ctx, script, { files: named('a d/b') })
  await code
  if ((await out) === '') ctx.skip('bubblewrap does not work')
  assert.equal(await lines(), [
    'examined /job/d',
    'opened /job/a',
    'examined /job/d/b',
    'deleted /job/d/b',
    'missing /job/d/c',
    'needed /job/d/c',
  ])
})

t('[MISS-1] the command keeps its id, streams, descriptors and signals', async (ctx) => {
  const { child, code, cwd, out, err } = await start(
    ctx,
    `ulimit -c 0; read -r line; echo "$line" $$ $(ls /proc/self/fd | grep -x .); echo err >&2
    trap 'cat after; echo signaled; kill -SEGV $$' USR1; { touch ready; while :; do sleep 0.05; done; } 2>&-`,
  )
  child.stdin.end('input\n')
  await eventually(() => existsSync(`${cwd}/ready`))
  process.kill(-child.pid!, 'SIGUSR1')
  assert.equal(
    [await code, await out, await err],
    ['SIGSEGV', `input ${child.pid} 0 1 2 3\nsignaled\n`, 'err\n'],
  )
})

t('[MISS-1] a process can be stopped and continued', async (ctx) => {
  const { out } = await run(
    ctx,
    `python3 -c 'import os, signal
child = os.fork() or os.kill(os.getpid(), signal.SIGSTOP) or os._exit(7)
print(os.WIFSTOPPED(os.waitpid(child, os.WUNTRACED)[1]))
os.kill(child, signal.SIGCONT)
print(os.WEXITSTATUS(os.wait()[1]))'`,
  )
  assert.equal(await out, 'True\n7\n')
})

t('[MISS-1] busy threads get further tracers, and lose no call or signal', async (ctx) => {
  if (availableParallelism() < 2) ctx.skip('needs two cores')
  const program = `import os, re, signal, threading
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.002, 0.002)
turn, tracers = threading.Barrier(4), set()
def work(name):
    for step in range(300):
        turn.wait()
        os.close(os.open(f"{name}-{step}", os.O_CREAT | os.O_EXCL))
    assert not signal.pthread_sigmask(signal.SIG_BLOCK, [])
    tracers.add(re.search("TracerPid.*", open("/proc/thread-self/status").read())[0])
threads = [threading.Thread(target=work, args=name) for name in "abcd"]
for one in threads: one.start()
for one in threads: one.join()
signal.setitimer(signal.ITIMER_REAL, 0)
print(len(tracers) > 1)`
  const { out, err, lines } = await run(ctx, `python3 -c '${program}'`)
  assert.equal(
    [await out, await err, (await lines(/claimed|incomplete/)).length],
    ['True\n', '', 1_200],
  )
})

t(
  '[MISS-1] the task ends with its command, and a remaining process can open files',
  async (ctx) => {
    const script =
      '(until [ -e go ]; do sleep 0.05; done; echo ok >late) >/dev/null 2>&1 & ! cat last'
    const { cwd, lines } = await run(ctx, script)
    const atEnd = await lines()
    writeFileSync(`${cwd}/go`, '')
    await eventually(() => existsSync(`${cwd}/late`))
    assert.ok(atEnd.includes('missing /job/last'))
  },
)

t('[MISS-1] a task dies with its tracer, and keeps its record', async (ctx) => {
  const script = 'echo >a; kill -9 $(sed -n "s/TracerPid://p" /proc/$$/status); read -r line'
  const { code, lines } = await start(ctx, script)
  assert.equal([await code, await lines()], ['SIGKILL', ['written /job/a']])
})

t(
  '[MISS-1] the record notes a debugger, and the untraced thread of a leak checker',
  async (ctx) => {
    for (const script of [
      "echo 'long ptrace(int); int main() { ptrace(0); }' | cc -xc -",
      "echo 'int main() {}' | cc -fsanitize=leak -xc -",
    ]) {
      const { code, lines } = await start(ctx, `${script} || exit 77; ./a.out`)
      if ((await code) === 77) ctx.skip('cc has no leak checker')
      assert.equal(await lines(/traced/), ['traced /'])
    }
  },
)

t(
  "[MISS-1] a shell's pattern and Python's imports are distinguished from listings",
  async (ctx) => {
    const { lines } = await run(
      ctx,
      `mkdir -p a b c d; echo a/*; ls b
    (cd c; python3 -c 'import os, csv; os.utime(".", (1, 1)); import json')
    cd d; python3 -c 'import csv, os; os.path.isdir(os.getcwd()); os.listdir(os.getcwd()); import json'`,
    )
    assert.equal(await lines(/globbed|listed|imported/), [
      'globbed /job/a',
      'listed /job/b',
      'imported /job/c',
      'imported /job/d',
      'listed /job/d',
    ])
  },
)

t('[MISS-1] a task that cleans its directory neither sees nor damages the record', async (ctx) => {
  const { out, lines } = await run(
    ctx,
    `set -e; ls -A; git init -q; git clean -qfdx; rm -rf .gridnode .gridnode/lookups; find . -delete
    mv .gridnode other || : >.gridnode/lookups || ! cat last`,
    { files: named('.gridnodeignore .gridnode-roots/kept') },
  )
  assert.equal(
    [await out, await lines(/incomplete/), (await lines()).at(-1)],
    ['.gridnodeignore\n', [], 'needed /job/last'],
  )
})

t('[MISS-1] a damaged record is not complete', async (ctx) => {
  const damages: ((path: string) => void)[] = [
    (path) => rmSync(path),
    (path) => rmSync(`${path}-intact`),
    (path) => writeFileSync(path, 'node 1\nfull /\n'),
    (path) => appendFileSync(path, '\0\0\n'),
    (path) => writeFileSync(`${path}.1`, 'node 2\nopened /unfinished'),
    (path) => mkdirSync(`${path}.1`),
  ]
  for (const damage of damages) {
    const { child, code, cwd, lines, entries } = await start(ctx, ': >ready; read -r line')
    await eventually(async () => (await lines()).join() === 'written /job/ready')
    damage(`${cwd}/.gridnode/lookups`)
    child.stdin.end('\n')
    assert.equal([await code, isComplete(await entries())], [0, false], String(damage))
  }
})

t('[MISS-1] steps add to the record, which is incomplete if one cannot be traced', async (ctx) => {
  const step = '.gridnode/record --step /bin/sh -c'
  const { cwd, lines } = await run(ctx, `${step} ': >inner'`)
  const outside = (script: string) => execFileSync('sh', ['-c', script], { cwd })
  outside(`${step} ': >near'`)
  // The first file then belongs to another node.
  outside(`sed -i '1s/$/0/' .gridnode/lookups; ${step} ': >far'; [ -s .gridnode/lookups.1 ]`)
  const written = ['inner', 'near', 'far'].map((name) => `written /job/${name}`)
  assert.equal(await lines(), written)
  outside(`chmod 0 .gridnode/recorder; ${step} ': >unseen'; [ -e unseen ]`)
  assert.equal(await lines(), [...written, 'incomplete /'])
})

t('[MISS-1] a continued task is complete only with the record of its earlier runs', async (ctx) => {
  const { entries } = await run(ctx, 'true')
  const all = await entries(['full /', 'missing /earlier'])
  assert.equal([isComplete(all), all[1]?.path], [true, '/earlier'])
  assert.ok(!isComplete(await entries(await earlierLines({} as ChunkStore, emptyManifest, 1))))
})

t('[MISS-1] a node on which the recorder does not run has no record', async (ctx) => {
  const { code, entries } = await start(ctx, 'exit 4', {
    files: { '.gridnode/recorder': '\x7fELF\0' },
  })
  assert.equal([await code, await entries()], [4, []])
})

t('[MISS-6] an untraceable task has no record, unless an earlier run began one', async (ctx) => {
  requireStrace(ctx)
  const { cwd, entries, lines } = await run(ctx, ': >first')
  // A process has only one tracer.
  const untraced = () =>
    execFileSync('strace', ['-fo', '/dev/null', ...recorderPrefix, '/bin/true'], { cwd })
  untraced()
  assert.equal(await lines(), ['written /job/first', 'incomplete /'])
  rmSync(`${cwd}/.gridnode/lookups`)
  untraced()
  assert.equal([await entries(), existsSync(`${cwd}/.gridnode/lookups-intact`)], [[], false])
})

t('[ISOLATE-3] a checked task or step that cannot be traced does not start', async (ctx) => {
  requireStrace(ctx)
  const { cwd, lines } = await run(ctx, 'true')
  const env = { ...process.env, GRIDNODE_RECORD_LOOKUPS: '1,required' }
  const marker = `${cwd}/.gridnode/record-refused`
  const attempt = (prefix: readonly string[], ...mode: string[]) => {
    rmSync(marker, { force: true })
    const record = [...prefix, '/bin/sh', '.gridnode/record', ...mode]
    const { status } = spawnSync('env', [...record, '/bin/touch', 'started'], { cwd, env })
    return [status, existsSync(`${cwd}/started`), existsSync(marker)]
  }
  // A process has only one tracer.
  const traced = ['strace', '-fo', '/dev/null']
  assert.equal(attempt(traced, '--step'), [125, false, false])
  assert.equal(await lines(), ['incomplete /'])
  assert.equal(attempt(traced, '--task', '-'), [125, false, true])
  rmSync(`${cwd}/.gridnode/recorder`)
  assert.equal(attempt([], '--step'), [125, false, false])
  assert.equal(attempt([], '--task', '-'), [125, false, true])
})

t("[MISS-11] a directory is listed in the home's order, also while it is emptied", async (ctx) => {
  const names = Array.from({ length: 1_500 }, (_, at) => `sample-${(at * 7) % 1_500}`)
  const order = ['$PWD', 'b', 'gone', 'd', 'a', '$PWD/d', ...names, ''].join('\0')
  const files = { ...named(`a b d/${names.join(' d/')}`), '.gridnode-order': order }
  const { out, lines } = await run(
    ctx,
    `touch new; ls -AU; ls -U d
    python3 -c 'import os\nfor one in os.scandir("d"): os.unlink(one)' && rmdir d`,
    { files },
  )
  assert.equal((await out).split('\n'), ['b', 'd', 'a', 'new', ...names, ''])
  assert.equal(await lines(/incomplete/), [])
})

t(
  '[MISS-11] listing a directory whose order is unknown makes the record incomplete',
  async (ctx) => {
    const files = { ...named('d/a d/b'), '.gridnode-order': '$PWD/d\0\0' }
    assert.ok(isComplete(await (await run(ctx, 'ls; cat d/a', { files })).entries()))
    assert.ok(!isComplete(await (await run(ctx, 'ls d', { files })).entries()))
  },
)

t(
  '[MISS-11] a listing has the names that were not sent, until the task removes one',
  async (ctx) => {
    const order = ['/.', 'b', '4/data', 'a', '8/old', '/./d', '10/link', ''].join('\0')
    const { out, lines } = await run(
      ctx,
      `ls -AU; python3 -c 'import os; print([one.is_symlink() for one in os.scandir("d")])'
    : >old; ls -U | grep -c old; rm old; echo *; [ -d data ] || echo absent`,
      { files: { ...named('a b d/e'), '.gridnode-order': order } },
    )
    assert.equal(await out, 'b\ndata\na\nold\nd\n[True, False]\n1\na b d data\nabsent\n')
    assert.equal(await lines(/unsent|incomplete/), [
      'unsent /job/data',
      'unsent /job/old',
      'unsent /job/d/link',
    ])
  },
)

t('[MISS-11] an inherited entry has the position of one that was not sent', async (ctx) => {
  const names = Array.from({ length: 20 }, (_, at) => `f${at}`)
  const listings = []
  // The order depends on the path of the directory.
  const within = withMounts(ctx, 'mount --bind . /mnt; cd /mnt')
  for (const count of [3, 17]) {
    const unsent = names.slice(count).map((name) => `8/${name}`)
    const order = ['/.', '..', ...unsent, ''].join('\0')
    const files = { ...named(names.slice(0, count).join(' ')), '.gridnode-order': order }
    listings.push(await (await run(ctx, 'ls -U', { files, within })).out)
  }
  assert.equal(listings[0], listings[1])
  assert.equal(listings[0]!.trim().split('\n').toSorted(), names.toSorted())
})

t('[MISS-13] a task lists and reads its output files, and cannot move them', async (ctx) => {
  const files = {
    ...named('logs/a.log'),
    '.gridnode-order': '',
    '.gridnode/record-logs': '$PWD/link/run.log\0$PWD/err\0',
    '.gridnode/stdout': 'output\n',
    '.gridnode/stderr': 'error\n',
  }
  const { out, lines } = await run(
    ctx,
    'cat logs/*.log; stat -c "%n %s" link/run.log e*; mv err moved || :',
    { files, within: ['sh', '-c', 'ln -s logs link; exec "$@"', 'sh'] },
  )
  assert.equal(await out, '0\noutput\nlink/run.log 7\nerr 6\n')
  assert.equal(await lines(/streamed|needed/), ['streamed /job/logs/run.log', 'needed /job/err'])
})

t('[MISS-11] the order of inherited entries is not that of the host', async (ctx) => {
  const names = Array.from({ length: 200 }, (_, at) => `f${at}`)
  const files = { ...named(`d/e/${names.join(' d/e/')}`), '.gridnode-order': '' }
  const { out, cwd, entries } = await run(ctx, 'ls -U d/e', { files })
  const listed = (await out).trim().split('\n')
  assert.equal(listed.toSorted(), names.toSorted())
  assert.ok(isComplete(await entries()))
  const own = execFileSync('ls', ['-U', 'd/e'], { cwd, encoding: 'utf8' }).trim().split('\n')
  assert.ok(listed.join() !== own.join() && listed.join() !== own.toReversed().join())
})
