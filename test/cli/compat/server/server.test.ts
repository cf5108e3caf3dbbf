// Compares commands that the command server runs with those in their own process, and tests the
// bounds on the server and the fallback.

import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { Context as Command } from '../../../../cli/base/command.ts'
import { openNativeRecords } from '../../../../cli/batch/native/native-records.ts'
import { isRealProgram } from '../../../../node/system/real-program.ts'
import { assert, eventually, suite } from '../../../harness.ts'
import { openServerRig, withoutServer } from './server-rig.ts'

const t = suite('the command server')
const routes = [
  [{}, 'client'],
  [withoutServer, 'process'],
] as const

t('a command behaves as in its own process', async (ctx) => {
  const { run, take } = await openServerRig(ctx)
  const describe = 'env | grep -v COMMAND_SERVER | sort; pwd; umask; ulimit -Sn; ulimit -Hn'
  const cases: readonly (readonly [line: string, before: string, out: RegExp])[] = [
    [
      'mkdir -p é; cd é; umask 27; f() { :; }; export -f f; sbatch ../job.sh "a b" ""',
      describe,
      /^0027$/m,
    ],
    ['ulimit -Sn 200; sbatch --wrap true', describe, /^200$/m],
    ['sbatch -Q job.sh', '', /^$/],
    ['sbatch job.sh', 'echo rejected >&2; exit 9', /^$/],
    ['echo typed | squeue --me', 'cat', /^typed\nsqueue --me\n$/],
    [
      'sbatch job.sh',
      'trap "echo term; exit 4" TERM; kill $PPID; while :; do sleep 0.01; done',
      /^term/,
    ],
    ['sbatch job.sh', 'kill -USR2 $$', /^$/],
    ['sinfo | head -n 1; echo ${PIPESTATUS[0]}', 'exec yes', /^y\n141\n$/],
    [
      `mkfifo key; { cat key; read -r _ <key; } | { script -qec 'exec sbatch job.sh' /dev/null; echo $?; echo >key; }; rm key`,
      'trap "echo interrupted; exit 5" INT; printf "\\3" >key; while :; do sleep 0.01; done',
      /interrupted\r\n5\n$/,
    ],
    ['script -qec sinfo /dev/null', 'test -t 1 && echo terminal', /^terminal/],
    [
      'sbatch -Q job.sh | wc -c; sbatch job.sh | wc -c',
      'head -c 3000000 /dev/zero; exit',
      /^0\n3000000/,
    ],
  ]
  for (const [line, BEFORE, out] of cases) {
    const served = await run(line, { BEFORE })
    assert.equal([...new Set(take('parents'))], ['client'], line)
    assert.match(served.out, out)
    assert.equal(served, await run(line, { BEFORE, ...withoutServer }), line)
    assert.equal([...new Set(take('parents'))], ['process'], line)
  }
})

t("sbatch returns Slurm's exit code if it cannot print the ID", async (ctx) => {
  const { run, take } = await openServerRig(ctx)
  const err = 'sbatch: warning: cannot write the output\n'
  for (const [env, parent] of routes) {
    for (const [line, code] of [
      ['sbatch job.sh >/dev/full', 0],
      ['exec 3> >(:); wait $!; sbatch job.sh >&3', 3],
    ] as const) {
      const ran = await run(line, { ...env, STEP: `[ $step != printed ] || exit ${code}` })
      assert.equal([ran, take('parents')], [{ code, out: '', err }, [parent]], line)
    }
  }
})

t('a command dies of the signal that has ended the real one, or has come too late', async (ctx) => {
  const { start, run, take, hooks, node } = await openServerRig(ctx)
  const ended = async ({ child, ran }: ReturnType<typeof start>) => [
    (await ran).out,
    child.signalCode,
    take('parents'),
  ]
  const submitted = 'Submitted batch job 7\n'
  // The subshell keeps the output open until it has sent the signal.
  const late = '(while [ -e /proc/$$ ]; do sleep 0.01; done; kill -TERM $PPID; sleep 1) & exit'
  for (const [env, parent] of routes) {
    for (const [action, signal] of [
      ['kill -INT $PPID; while :; do :; done', 'SIGINT'],
      ['kill -HUP $PPID; while :; do :; done', 'SIGHUP'],
      [late, 'SIGTERM'],
    ] as const) {
      const STEP = `[ $step != printed ] || { ${action}; }`
      const result = await ended(start('exec setsid sbatch job.sh', { ...env, STEP }))
      assert.equal(result, [submitted, signal, [parent]], action)
    }
  }
  const STEP = '[ $step != printed ] || kill -HUP $PPID'
  assert.equal((await run("trap '' HUP; sbatch job.sh", { STEP })).code, 0)
  take('parents')
  const registering = start('exec sbatch job.sh')
  hooks.onRequest = () => {
    if (node.asked.at(-1)?.path === '/v1/native-jobs') registering.child.kill('SIGINT')
  }
  assert.equal(await ended(registering), [submitted, 'SIGINT', ['client']])
})

t('a query that ends with the real command becomes it, and delays no other', async (ctx) => {
  const { run, start, take, home } = await openServerRig(ctx)
  const slow = start('mkfifo gate; exec sinfo', { BEFORE: 'echo $$; touch began; read -r _ <gate' })
  await eventually(() => existsSync(join(home, 'began')))
  assert.equal((await run('squeue; echo >gate')).out, 'squeue \n')
  assert.equal((await slow.ran).out, `${slow.child.pid}\nsinfo \n`)
  assert.equal(take('parents'), ['client', 'client'])
})

t('callers do not queue behind a slow scheduler', async (ctx) => {
  const { run, take } = await openServerRig(ctx)
  await run('sbatch job.sh')
  await run('for _ in 1 2 3 4 5; do sbatch job.sh & done; wait', { BEFORE: 'sleep 0.35' })
  assert.equal(take('queue').length, 6)
  assert.ok(take('parents').includes('process'))
})

t('queries work in a deleted directory, and submissions fail with a message', async (ctx) => {
  const { run, take } = await openServerRig(ctx)
  const inDeleted = (line: string) =>
    run(`mkdir gone; cd gone; rmdir ../gone; PATH=.:$PATH; ${line}`)
  const queries = await inDeleted('sinfo && squeue')
  assert.equal([queries.code, queries.out], [0, 'sinfo \nsqueue \n'], queries.err)
  const { code, err } = await inDeleted('sbatch ~/job.sh')
  assert.match(err, 'sbatch: error: the current directory has been deleted')
  assert.equal([code, take('queue')], [1, []])
})

t("gridnode's own output has the width and the colors of the caller's terminal", async (ctx) => {
  const { run, servers, node } = await openServerRig(ctx)
  // This message passes through the general report of errors.
  const line = `script -qec 'stty cols 44; sinfo' /dev/null`
  writeFileSync(join(node.directory, 'remote.toml'), 'addresses = [')
  const served = await run(line)
  assert.match(served.out, '\u001b[')
  assert.equal(served, await run(line, withoutServer))
  assert.equal(servers().length, 1)
})

t('concurrent callers share one server, and none gets the values of another', async (ctx) => {
  const { run, take, servers, home, node } = await openServerRig(ctx)
  await run('sinfo')
  const masks = ['002', '022', '027', '077']
  await Promise.all(
    masks.map((mask) =>
      run(`mkdir ${mask}; cd ${mask}; umask ${mask}; ONLY_${mask}=1 sbatch ../job.sh`),
    ),
  )
  assert.equal([servers().length, take('queue').length], [1, masks.length])
  const { jobs } = openNativeRecords({
    terminal: { env: { HOME: home } },
    directory: node.directory,
  } as unknown as Command)
  const plans = jobs.keys().map((job) => {
    const { cwd, umask, env } = jobs.get(job)!.plan!
    return [cwd, umask, Object.keys(env).filter((name) => name.startsWith('ONLY_'))].join()
  })
  assert.equal(
    plans.toSorted(),
    masks.map((mask) => `${home}/${mask},${Number.parseInt(mask, 8)},ONLY_${mask}`),
  )
})

t('what a process cannot change selects another server, of which a user has three', async (ctx) => {
  const { run, take, servers, stopServers, directory } = await openServerRig(ctx)
  await run('sinfo; TZ=Asia/Tokyo sinfo; (ulimit -Sn 99; sinfo); OTHER=1 sinfo')
  assert.equal([take('parents'), servers().length], [['client', 'client', 'client', 'client'], 3])
  await run('LC_ALL=C sinfo')
  assert.equal(take('parents'), ['process'])
  const asked = ['0', '1', '2'].filter(
    (slot) => statSync(join(directory, slot, 'log')).mtimeMs === 0,
  )
  assert.equal(asked, ['1'], 'the server that was used longest ago')
  // The limit for an idle server is longer than this.
  await eventually(() => servers().length < 3, { timeoutSeconds: 240 })
  await run('nice sinfo')
  assert.equal(take('parents'), ['client'])
  if (process.getuid!() !== 0) return
  await stopServers()
  await run('sinfo; unshare --mount sinfo; setpriv --groups 4 sinfo')
  assert.equal(servers().length, 3)
})

t('a command that reads input, waits or changes a job has its own process', async (ctx) => {
  const { run, take, node } = await openServerRig(ctx)
  const lines = [
    'sbatch <job.sh',
    'sbatch <(cat job.sh)',
    'mkfifo pipe; cat job.sh >pipe & sbatch pipe',
    'sbatch -W job.sh',
    'scontrol hold 7',
  ]
  for (const line of lines) {
    const { code, err } = await run(line)
    assert.equal([code, err, take('parents')], [0, '', ['process']], line)
  }
  assert.equal(take('queue').length, 4)
  // Slurm does not get the jobs of this user.
  for (const line of ['sbatch <job.sh', 'cat job.sh >pipe & sbatch pipe']) {
    node.asked.length = 0
    await run(`mkdir -p other; cp -a job.sh pipe other; cd other; ${line}`, {
      GRIDNODE_USER: 'other',
    })
    assert.equal(node.asked.filter(({ path }) => path === '/v1/jobs').length, 1, line)
    // The check of the job asks Slurm for its prologs.
    assert.equal(take('parents'), ['process'], line)
  }
  await run('scontrol -o show job 7')
  assert.equal(take('parents'), ['client'])
})

t('a slow command or a stopped server does not block the next command', async (ctx) => {
  const { run, start, take, servers, home } = await openServerRig(ctx)
  const slow = start('mkfifo gate; sbatch job.sh', { BEFORE: 'touch began; read -r _ <gate' })
  await eventually(() => existsSync(join(home, 'began')))
  assert.equal((await run('squeue; echo >gate')).out, 'squeue \n')
  assert.equal(
    [(await slow.ran).code, take('parents'), take('queue')],
    [0, ['client', 'process'], ['job.sh']],
  )
  await run('sinfo')
  const [server] = servers()
  const { out } = await run(`kill -STOP ${server}; sbatch job.sh; kill -CONT ${server}; sinfo`)
  assert.equal([out, take('queue')], ['Submitted batch job 7\nsinfo \n', ['job.sh']])
})

t('a query fails if the server dies after its output has begun', async (ctx) => {
  const { run, servers, take, node } = await openServerRig(ctx)
  await run('sinfo')
  // Without the daemon, the server decides the exit code after the real command.
  await node.stop()
  const { code, err } = await run('squeue', { BEFORE: `kill -KILL ${servers()[0]}` })
  assert.equal([code, take('parents')], [1, ['client', 'client']])
  assert.match(err, /^squeue: error: .* repeat the command/m)
  assert.equal([(await run('squeue')).code, take('parents'), servers()], [0, ['process'], []])
})

t('the server holds nothing of its caller, and ends with its site', async (ctx) => {
  const { run, servers, sockets, home, node } = await openServerRig(ctx)
  for (const variable of ['SLURM_JOB_ID', 'PBS_JOBID', 'LSB_JOBID'])
    await run('sinfo', { [variable]: '5' })
  assert.equal(servers(), [])
  await run('sinfo 7>held 200>held')
  const [server] = servers()
  const links = (): string[] =>
    ['cwd', ...readdirSync(`/proc/${server}/fd`).map((fd) => `fd/${fd}`)].map((name) =>
      readlinkSync(`/proc/${server}/${name}`),
    )
  await eventually(() => links()[0] === '/')
  assert.equal(
    (await eventually(links)).filter((path) => path.startsWith(home)),
    [],
  )
  await run('squeue; squeue')
  await eventually(() => links().filter((path) => path.startsWith('socket:')).length === 1)
  rmSync(node.directory, { recursive: true })
  await eventually(() => servers().length === 0)
  assert.equal(sockets(), [])
})

t('the server does not outlast the session of its last caller for long', async (ctx) => {
  const { run, take, servers } = await openServerRig(ctx)
  await run('setsid --wait sinfo')
  assert.equal(take('parents'), ['client'])
  // The limit for an idle server is longer than this.
  await eventually(() => servers().length === 0, { timeoutSeconds: 240 })
})

t('neither side talks to another user', async (ctx) => {
  if (process.getuid!() !== 0) ctx.skip('needs root')
  const { run, take, sockets, directory, stopServers } = await openServerRig(ctx)
  await run('sinfo')
  const [path] = sockets()
  chmodSync(path!, 0o777)
  chmodSync(directory, 0o711)
  const other = (code: string): string =>
    `cd ${directory}; ${process.execPath} -e 'const net = require("net"), path = "${path!.slice(directory.length + 1)}"; ${code}'`
  const connect =
    'net.connect(path).on("data", () => process.exit(1)).on("close", () => console.log("closed"))'
  assert.equal((await run(other(`process.seteuid(65534); ${connect}`))).out, 'closed\n')
  await run('sinfo')
  assert.equal(take('parents'), ['client', 'process'], 'the directory is not private')

  await stopServers()
  chmodSync(directory, 0o777)
  // This listener would end the command with code 9.
  const listen =
    'net.createServer((s) => s.on("error", () => {}).end("a\\0\\0\\0\\0x\\x01\\0\\0\\0" + 9)).listen(path, () => {' +
    'process.seteuid(0); fs.chmodSync(".", 0o700); child_process.exec("sinfo", (e, out) => { console.log(out); process.exit() }) })'
  const refused = await run(other(`process.seteuid(65534); ${listen}`))
  assert.equal(refused, { code: 0, out: 'sinfo \n\n', err: '' })
  assert.equal(take('parents'), ['process'])
  rmSync(path!)
  const own = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .end('a\0\0\0\0x\x01\0\0\x009'),
  ).listen(path)
  ctx.after(() => own.close())
  await once(own, 'listening')
  assert.equal((await run('sinfo')).code, 9)
})

t('the wrappers work with a version that lacks the client or the server', async (ctx) => {
  const { run, take, own, home, servers } = await openServerRig(ctx)
  const path = join(own, 'sinfo')
  const text = readFileSync(path, 'utf8')
  assert.ok(!isRealProgram(path))
  writeFileSync(path, text.replace(/^gn_client='/m, '$&/missing'))
  assert.equal([(await run('sinfo')).out, take('parents')], ['sinfo \n', ['process']])
  const [line, program] = /^gn_program=(.*)$/m.exec(text)!
  const earlier = `#!/bin/sh\n[ "$2" != --serve ] || { echo >>~/starts; exit 2; }\nexec ${program} "$@"\n`
  writeFileSync(join(home, 'earlier'), earlier, { mode: 0o755 })
  writeFileSync(path, text.replace(line, `gn_program=${home}/earlier`))
  assert.equal(await run('sinfo; sinfo; wc -l <starts'), {
    code: 0,
    out: 'sinfo \nsinfo \n1\n',
    err: '',
  })
  assert.equal([take('parents'), servers()], [['process', 'process'], []])
})
