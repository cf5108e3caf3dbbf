// A machine of the campus: mount, PID, UTS and IPC namespaces with a root file system and accounts
// of their own. Runs commands there under any account, and reads and writes its files.
//
// Invariant: the machine's processes and mounts end with the test process, however that ends.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { run, type Ran } from '../e2e/command.ts'
import type { Context } from '../harness.ts'

export interface AccountPlan {
  readonly name: string
  /** Also the id of the account's own group. */
  readonly uid: number
  readonly home: string
  /** Names of other accounts whose groups this one belongs to. */
  readonly groups?: readonly string[]
}

export interface RunOptions {
  /** Relative to the home directory, which is the default. */
  readonly cwd?: string
  /** Exported after the login profile has run. */
  readonly env?: Readonly<Record<string, string>>
  readonly input?: string
}

/** Relative paths start at the home directory. */
export interface Account extends AccountPlan {
  /** Runs `script` in a login shell (bash). It is killed after nine minutes. */
  attempt(script: string, options?: RunOptions): Promise<Ran>
  /** Like `attempt`, but returns the standard output and throws unless the exit code is 0. */
  run(script: string, options?: RunOptions): Promise<string>
  /** Creates missing directories. A file that starts with `#!` is executable. */
  write(path: string, content: string): void
  read(path: string): string
  exists(path: string): boolean
  /** The path by which the test process reaches a file. Absolute symbolic links do not resolve. */
  path(path: string): string
  /** The arguments that run a program under this account, without a login shell. */
  readonly prefix: readonly string[]
}

export interface Machine {
  /** `root` or one of the plan. */
  account(name: string): Account
}

export interface MachinePlan {
  readonly hostname: string
  readonly accounts: readonly AccountPlan[]
  /** The directory with its `usr`, `etc` and `var`. Default: the real machine's root. */
  readonly system?: string | undefined
  /** The arguments that run a program in the machine's network namespace. */
  readonly network: readonly string[]
  /** Directories outside, by the path at which the machine sees them read-only. */
  readonly mounts: Readonly<Record<string, string>>
  /** Like `mounts`, but writable: file systems that several machines share. */
  readonly shared?: Readonly<Record<string, string>> | undefined
}

const commandSecondsMax = Number(process.env['GRIDNODE_TEST_CAMPUS_SECONDS'] ?? 530)
const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

/**
 * The compile cache of root and the daemon outlives the machine, so that they start faster. Users
 * keep theirs in their homes, where the tests of jobs must see it.
 */
const compileCacheMount = '/run/compile-cache'

function openCompileCache(): string {
  const path = join(import.meta.dirname, '../../.cache/campus/compiled')
  mkdirSync(path, { recursive: true })
  // Node adds a directory for each account. The users of the real machine must not reach them.
  chmodSync(dirname(path), 0o700)
  chmodSync(path, 0o1777)
  return path
}

export async function bootMachine(ctx: Context, plan: MachinePlan): Promise<Machine> {
  const [command = '', ...args] = [
    ...plan.network,
    'unshare',
    '--mount',
    '--pid',
    '--uts',
    '--ipc',
    '--fork',
    'bash',
    join(import.meta.dirname, 'boot-machine'),
    ctx.tmp(),
    plan.hostname,
    plan.system ?? '/',
    `rw:${openCompileCache()}:${compileCacheMount}`,
    ...Object.entries(plan.mounts).map(([target, source]) => `ro:${source}:${target}`),
    ...Object.entries(plan.shared ?? {}).map(([target, source]) => `rw:${source}:${target}`),
  ]
  const init = spawn(command, args, { env: { PATH: systemPath }, detached: true })
  const errors = text(init.stderr)
  const ended = once(init, 'close')
  ctx.after(async () => {
    init.stdin.destroy()
    await ended
  })
  const [printed] = await Promise.race([once(init.stdout, 'data'), ended.then(() => [])])
  const pid = Number(String(printed))
  if (!(pid > 1)) throw new Error(`${plan.hostname} did not boot: ${await errors}`)

  const root = openAccount(pid, { name: 'root', uid: 0, home: '/root' })
  const accounts = [root, ...plan.accounts.map((one) => openAccount(pid, one))]
  createAccounts(root, plan.accounts)
  root.write('/etc/hostname', `${plan.hostname}\n`)
  root.write('/etc/hosts', `127.0.0.1 localhost\n127.0.0.1 ${plan.hostname}\n`)
  root.write(
    '/etc/nsswitch.conf',
    ['passwd', 'group', 'shadow', 'hosts', 'services', 'protocols']
      .map((database) => `${database}: files\n`)
      .join(''),
  )
  return {
    account(name) {
      const found = accounts.find((one) => one.name === name)
      if (!found) throw new Error(`${plan.hostname} has no account ${name}`)
      return found
    },
  }
}

/** Keeps the system accounts of the real machine and replaces its users. */
function createAccounts(root: Account, accounts: readonly AccountPlan[]): void {
  const replace = (path: string, entries: readonly string[]): void => {
    const system = root
      .read(path)
      .split('\n')
      .filter((line) => {
        const [name, , id] = line.split(':')
        const isSystem = Number(id) < 1_000 || Number(id) === 65_534
        return isSystem && !accounts.some((one) => one.name === name)
      })
    root.write(path, `${[...system, ...entries].join('\n')}\n`)
  }
  replace(
    '/etc/passwd',
    accounts.map(({ name, uid, home }) => `${name}:x:${uid}:${uid}::${home}:/bin/bash`),
  )
  replace(
    '/etc/group',
    accounts.map(({ name, uid }) => {
      const members = accounts.filter(({ groups }) => groups?.includes(name))
      return `${name}:x:${uid}:${members.map((one) => one.name).join(',')}`
    }),
  )
  root.write(
    '/etc/shadow',
    ['root', ...accounts.map(({ name }) => name)].map((name) => `${name}:*:::::::\n`).join(''),
  )
  for (const { uid, home } of accounts) {
    createDirectory(root.path(dirname(home)), 0)
    createDirectory(root.path(home), uid, 0o700)
  }
}

function openAccount(pid: number, plan: AccountPlan): Account {
  const { name, uid, home } = plan
  const path = (inside: string): string => `/proc/${pid}/root${resolve(home, inside)}`
  const prefix = [
    'nsenter',
    `--target=${pid}`,
    '--mount',
    '--pid',
    '--uts',
    '--ipc',
    '--net',
    '/usr/bin/setpriv',
    `--reuid=${uid}`,
    `--regid=${uid}`,
    '--init-groups',
    '/usr/bin/env',
    '-i',
    '-C',
    home,
    `HOME=${home}`,
    `USER=${name}`,
    `LOGNAME=${name}`,
    'SHELL=/bin/bash',
    'LANG=C.UTF-8',
    `PATH=${systemPath}`,
    ...(name === 'root' || name === 'gridnode' ? [`NODE_COMPILE_CACHE=${compileCacheMount}`] : []),
  ]
  const attempt: Account['attempt'] = async (script, { cwd = '.', env = {}, input = '' } = {}) => {
    const preamble = 'umask 022; cd "$1" || exit; shift; (($# == 0)) || export "$@"; set --; '
    return await run(
      'nsenter',
      [
        ...prefix.slice(1),
        'timeout',
        '--signal=KILL',
        String(commandSecondsMax),
        'bash',
        '-lc',
        preamble + script,
        'bash',
        cwd,
        ...Object.entries(env).map(([key, value]) => `${key}=${value}`),
      ],
      { input },
    )
  }
  return {
    ...plan,
    prefix,
    path,
    attempt,
    async run(script, options) {
      const { code, out, err } = await attempt(script, options)
      if (code === 0) return out
      throw Object.assign(new Error(`${name}: ${script.slice(-300)} ended with ${code}`), {
        details: err + out,
      })
    },
    write(inside, content) {
      const file = path(inside)
      const isNew = !existsSync(file)
      createDirectory(dirname(file), uid)
      writeFileSync(file, content)
      if (!isNew) return
      chmodSync(file, content.startsWith('#!') ? 0o755 : 0o644)
      chownSync(file, uid, uid)
    },
    read: (inside) => readFileSync(path(inside), 'utf8'),
    exists: (inside) => existsSync(path(inside)),
  }
}

function createDirectory(path: string, uid: number, mode = 0o755): void {
  if (existsSync(path)) return
  createDirectory(dirname(path), uid)
  mkdirSync(path)
  chmodSync(path, mode)
  chownSync(path, uid, uid)
}
