// Tests the recorder of a task's lookups with the real strace.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { text } from 'node:stream/consumers'
import {
  readLookups,
  recorderPrefix,
  recorderProgram,
} from '../../../node/host/lookups/recorder.ts'
import { appendedPaths, parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('the recorder of lookups')

function start(ctx: Context, script: string, env = {}) {
  if (!existsSync('/usr/bin/strace')) ctx.skip('strace is not installed')
  const top = realpathSync(ctx.tmp())
  const cwd = `${top}/job`
  mkdirSync(`${cwd}/.gridnode`, { recursive: true })
  writeFileSync(`${cwd}/.gridnode/record`, recorderProgram)
  const [program, ...args] = recorderPrefix
  const child = spawn(program!, [...args, 'bash', '--norc', '-c', script], {
    cwd,
    env: { PATH: '/usr/bin:/bin', ...env },
    detached: true,
  })
  const path = `${cwd}/.gridnode/lookups`
  return {
    child,
    top,
    cwd,
    path,
    code: once(child, 'exit').then(([code]) => code as number),
    lines: () =>
      parseLookups(readFileSync(path, 'latin1'))
        .filter((one) => one.path === '/' || one.path.startsWith(top))
        .map((one) => `${one.kind} ${one.path.replace(top, '')}`),
  }
}

t(
  '[MISS-1] failed lookups, listings and new directories are recorded with absolute paths',
  async (ctx) => {
    const { code, lines } = start(
      ctx,
      `cat ../x.csv $'\\xc3\\xa9 "a">\\n1'; mkdir 's>b'; (cd 's>b'; ./tool; ls .; [ -x y ])
    [ -e /etc/nosuch ]; echo >no/file; cat ../x.csv; exit 3`,
    )
    assert.equal(await code, 3)
    assert.equal(lines(), [
      'missing /job/../x.csv',
      'missing /job/é "a">\n1',
      'claimed /job/s>b',
      'created /job/s>b',
      'missing /job/s>b/./tool',
      'listed /job/s>b',
      'missing /job/s>b/y',
      'unwritable /job/no/file',
    ])
  },
)

t('[INHERIT-7] the record shows the files to which a task has only appended', async (ctx) => {
  const { code, path, cwd } = start(
    ctx,
    `add() { for f; do echo 1 >>$f; done; }
    mkdir d; add only only d/only2 counted; wc -l counted
    : >emptied; add emptied cut; : >cut; add checked; cat checked; add checked
    rm -f removed; add removed moved; mv moved elsewhere; echo >t; mv t d/renamed; add d/renamed
    [ -s probed ]; add probed; stat -c %s only
    python3 -c 'open("both", "a+"); open("reset", "a").truncate(0)'`,
  )
  assert.equal(await code, 0)
  assert.equal(
    [...appendedPaths(parseLookups(readFileSync(path, 'latin1')))],
    ['only', 'd/only2', 'counted'].map((name) => `${cwd}/${name}`),
  )
})

t('[NATIVE-14] only the reading of files with watched names is recorded', async (ctx) => {
  const script = 'touch run12.log run3.log run.log; cat run12.log run.log; echo >>run3.log'
  const { code, lines } = start(ctx, script, { GRIDNODE_RECORD_LOOKUPS: '1,/x,/run0.log' })
  assert.equal([await code, lines()], [0, ['read /job/run12.log']])
})

t('[NATIVE-14] renaming or linking a watched file counts as reading it', async (ctx) => {
  const script = 'touch s1 s2; mv s1 old; ln ./s2 other'
  const { code, lines } = start(ctx, script, { GRIDNODE_RECORD_LOOKUPS: '1,/s0' })
  assert.equal(await code, 0)
  assert.equal(
    lines().filter((line) => line.startsWith('read')),
    ['read /job/s1', 'read /job/s2'],
  )
})

t('[MISS-1] the command keeps its streams, descriptors, variables and signals', async (ctx) => {
  const { child, code, cwd } = start(
    ctx,
    `read -r line; echo "$line" $(env | grep -c GRIDNODE_RECORDER) $(ls /proc/self/fd | grep -x .); echo err >&2
    trap 'cat after; echo signaled; kill -SEGV $$' USR1; touch ready; while :; do sleep 0.05; done 2>&-`,
  )
  const streams = Promise.all([text(child.stdout), text(child.stderr)])
  child.stdin.end('input\n')
  await eventually(() => existsSync(`${cwd}/ready`))
  process.kill(-child.pid!, 'SIGUSR1')
  assert.equal(await code, 139)
  assert.equal(await streams, ['input 0 0 1 2 3\nsignaled\n', 'err\n'])
})

t(
  '[MISS-1] the task ends with its command, and a process that remains can still open files',
  async (ctx) => {
    const script =
      '(until [ -e go ]; do sleep 0.05; done; echo ok >late) >/dev/null 2>&1 & cat last'
    const { code, cwd, lines } = start(ctx, script)
    assert.equal(await code, 1)
    assert.ok(lines().includes('missing /job/last'))
    writeFileSync(`${cwd}/go`, '')
    await eventually(() => existsSync(`${cwd}/late`))
  },
)

t('[MISS-1] the record is bounded, and notes a debugger', async (ctx) => {
  const { code, lines } = start(
    ctx,
    'strace true; for i in {1..300}; do [ -e out/$i ]; done; for i in {1..4000}; do [ -e d$i/x ]; done',
  )
  await code
  const all = lines()
  assert.equal(
    [all[0], all[257], all.at(-1), all.length < 4_100],
    ['traced /', 'listed /job/out', 'incomplete /', true],
  )
})

t(
  '[MISS-1] the record notes a thread that evades the tracer, as a leak checker does',
  async (ctx) => {
    if (!existsSync('/usr/bin/gcc')) ctx.skip('gcc is not installed')
    const { code, lines } = start(
      ctx,
      "echo 'int main() { return 0; }' | gcc -fsanitize=leak -xc - || exit 77; ./a.out",
    )
    if ((await code) === 77) ctx.skip('gcc has no leak checker')
    assert.ok(lines().includes('traced /'))
  },
)

t('[MISS-1] a lookup is recorded while the task runs, also with mawk', async (ctx) => {
  for (const awk of ['/usr/bin/awk', '/usr/bin/mawk'].filter(existsSync)) {
    const bin = ctx.tmp()
    symlinkSync(awk, `${bin}/awk`)
    const env = { GRIDNODE_HOST_PATH: `${bin}:/usr/bin:/bin` }
    const { child, code, path, lines } = start(ctx, 'cd ..; ./tool; read -r line', env)
    await eventually(() => existsSync(path) && lines().includes('missing /./tool'))
    child.stdin.end('\n')
    assert.equal(await code, 0)
  }
})

t('[MISS-1] a thread that opens no file is not stopped at its other calls', async (ctx) => {
  if (!existsSync('/usr/bin/python3')) ctx.skip('Python is not installed')
  const program = `import os, resource, threading
def work():
    for _ in range(2000): os.getppid()
    print(resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw)
threading.Thread(target=work).start()`
  const switches = Number.parseInt(await text(start(ctx, `python3 -c '${program}'`).child.stdout))
  assert.ok(switches < 200, `the thread was stopped ${switches} times`)
})

t("[MISS-1] Python's search for modules is distinguished from a listing", async (ctx) => {
  if (!existsSync('/usr/bin/python3')) ctx.skip('Python is not installed')
  const { code, lines } = start(
    ctx,
    `python3 -c 'import json'; mkdir a; cd a; python3 -c 'import glob; glob.glob("*")'`,
  )
  await code
  assert.equal(
    lines().filter((line) => /^(listed|imported)/.test(line)),
    ['imported /job', 'imported /job/a', 'listed /job/a'],
  )
})

t('[MISS-1] a node without strace runs the command without a record', async (ctx) => {
  const { code, path } = start(ctx, 'exit 4', { GRIDNODE_HOST_PATH: '/nosuch' })
  assert.equal([await code, existsSync(path)], [4, false])
})

t('[MISS-1] a tracer that attaches too late is tried again, without a message', async (ctx) => {
  const bin = ctx.tmp()
  const lateOnce = 'mkdir "$0.late" 2>/dev/null && kill -s ALRM $$; exec /usr/bin/strace "$@"'
  writeFileSync(`${bin}/strace`, `#!/bin/sh\n${lateOnce}\n`, { mode: 0o755 })
  const { child, code, lines } = start(ctx, '[ -e x ]', { GRIDNODE_HOST_PATH: `${bin}:/usr/bin` })
  assert.equal([await text(child.stderr), await code, lines()], ['', 1, ['missing /job/x']])
})

t('[MISS-1] a record that cannot be read does not fail the collection of results', async () => {
  const peek = () => Promise.reject(Object.assign(new Error('a link'), { code: 'ELOOP' }))
  assert.equal((await readLookups({ peek }, '/task')).length, 0)
})

t('[MISS-7] rewritten files, claimed directories and HOME are recorded', async (ctx) => {
  const home = realpathSync(ctx.tmp())
  const { code, lines, path } = start(
    ctx,
    `echo 0 | tee n log new; read n <n; echo 1 >n; cat log; echo 1 >>log; echo 1 >new
    mkdir -p any; mkdir lock`,
    { HOME: home },
  )
  assert.equal(await code, 0)
  assert.equal(lines(), [
    'updated /job/n',
    'created /job/any',
    'claimed /job/lock',
    'created /job/lock',
  ])
  assert.match(readFileSync(path, 'latin1'), `home ${home}/.\n`)
})

t("[MISS-1] a shell's pattern is distinguished from a program's listing", async (ctx) => {
  const { code, lines } = start(ctx, 'mkdir -p a b c; echo a/*; (echo b/*); ls c; true')
  assert.equal(await code, 0)
  assert.equal(
    lines().filter((line) => !line.startsWith('created')),
    ['globbed /job/a', 'globbed /job/b', 'listed /job/c'],
  )
})
