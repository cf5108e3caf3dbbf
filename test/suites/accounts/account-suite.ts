// Runs the common driver suite as a site runs its driver: under the daemon's account, with tasks
// under a job account that it reaches through sudo. The test itself stays root, which controls the
// scheduler. A driver in the same process could read every file, whatever its mode.

import { execFileSync, spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { chmodSync, chownSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { BatchConfig } from '../../../node/scheduler/batch/driver.ts'
import type { Driver, LocalAccount, Submission } from '../../../node/scheduler/driver.ts'
import { assert, type Context, type Suite } from '../../harness.ts'
import { withReadableCheckout } from '../../readable-tree.ts'
import { allEnded, make, never, type DriverRig } from '../driver-rig.ts'
import { driverSuite } from '../driver.ts'
import type { BatchKind } from './driver-process.ts'
import { accountNamed } from './guide-accounts.ts'

type ConfiguredRig = Omit<DriverRig, 'open'> & { readonly config: BatchConfig }
type Daemon = ReturnType<typeof startDaemon>

const methods = 'stop capacity find query metrics cancel control openGate enter forget'.split(' ')
/** sudo removes these. */
const variables = { LD_LIBRARY_PATH: '/opt/no such/lib', PERL5LIB: "/opt/it's" }

/** The file must call `withGuideAccounts` first. The driver is created from the rig's `config`. */
export function accountSuite(
  target: string | Suite,
  kind: BatchKind,
  prepare: (ctx: Context) => Promise<ConfiguredRig>,
  options: Parameters<typeof driverSuite>[2],
): Suite {
  let daemon: Daemon
  const rigOf = async (ctx: Context) => underAccounts(await prepare(ctx), kind, daemon)
  const named = typeof target === 'string' ? `${target}, under a job account` : target
  const t = driverSuite(named, rigOf, options)
  t.before((ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('only root can create accounts')
    daemon = startDaemon(ctx)
  })
  t('submits as the job account, with the configured variables', async (ctx) => {
    const base = await prepare(ctx)
    const config = { ...base.config, environment: { ...base.config.environment, ...variables } }
    const rig = underAccounts({ ...base, config }, kind, daemon)
    const driver = await rig.open()
    ctx.after(() => driver.stop())
    const submission = make(rig, 'id -un; echo "$PERL5LIB"; env | grep -c ^GRIDNODE_SUDO')
    assert.accepted(await driver.submit(submission, never))
    await allEnded(rig, driver, submission)
    // Grid Engine removes the same variables from the environment of a job.
    const inherited = kind === 'grid-engine' ? '' : variables.PERL5LIB
    assert.equal(rig.output(submission, 0).stdout, `gridjob1\n${inherited}\n0\n`)
  })
  return t
}

function startDaemon(ctx: Context) {
  const [program, ...args] = [
    ...withReadableCheckout(ctx),
    ...'setpriv --reuid=gridnode --regid=gridnode --init-groups'.split(' '),
    process.execPath,
    join(import.meta.dirname, 'driver-process.ts'),
  ]
  const child = spawn(program, args, {
    cwd: '/',
    env: { PATH: process.env['PATH'], HOME: '/', USER: 'gridnode', LOGNAME: 'gridnode' },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    serialization: 'advanced',
  })
  ctx.after(() => child.kill())
  const messages = new EventEmitter()
  const exited = new AbortController()
  child.on('exit', () => exited.abort())
  child.on('message', (message: { id: string }) => messages.emit(message.id, message))
  let calls = 0
  return {
    messages,
    async call(number: number, method: string, all: readonly unknown[]) {
      const id = `call ${calls++}`
      const args = all.filter((one) => !(one instanceof AbortSignal))
      const isAborted = all.some((one) => one instanceof AbortSignal && one.aborted)
      child.send({ id, number, method, args, isAborted })
      const [{ value, error }] = await once(messages, id, { signal: exited.signal })
      if (error) throw Object.assign(new Error(error.message), error)
      return value
    },
  }
}

function underAccounts(rig: ConfiguredRig, kind: BatchKind, daemon: Daemon): DriverRig {
  const [own, account] = [accountNamed('gridnode'), accountNamed('gridjob1')]
  const { stateDirectory } = rig.config
  mkdirSync(stateDirectory, { recursive: true, mode: 0o700 })
  chownSync(stateDirectory, own.uid, own.gid)
  chmodSync(dirname(stateDirectory), 0o755)
  return {
    ...rig,
    async open() {
      const { number, abilities } = await daemon.call(0, 'open', [kind, rig.config])
      const remote =
        (method: string) =>
        (...args: unknown[]) =>
          daemon.call(number, method, args)
      return {
        ...Object.fromEntries(methods.map((method) => [method, remote(method)])),
        kind,
        abilities,
        onHint: (listener) => void daemon.messages.on(`hint ${number}`, () => listener()),
        submit(submission, signal) {
          stage(submission, account)
          return remote('submit')({ ...submission, account }, signal)
        },
      } as Driver
    },
  }
}

/** Gives the task directories the owner and modes that staging does. */
function stage({ tasks }: Submission, { uid, gid }: LocalAccount): void {
  const directories = tasks.map(({ directory }) => directory)
  for (const directory of directories) {
    mkdirSync(join(directory, '.gridnode'), { recursive: true, mode: 0o750 })
    chmodSync(directory, 0o750)
  }
  execFileSync('chown', ['-R', `${uid}:${gid}`, ...directories])
}
