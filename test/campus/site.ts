// One site of the campus: its accounts, file systems, software and scheduler, and its daemon, which
// is installed and configured as docs/admin/ describes.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Ran } from '../e2e/command.ts'
import { eventually, exitOf, type Context } from '../harness.ts'
import { openRawClient, type RawClient } from '../raw-client.ts'
import { slurmPrefix } from '../real/debian/slurm-installation.ts'
import type { GridEngineOptions } from '../real/grid-engine-cluster.ts'
import type { SlurmClusterOptions } from '../real/slurm-cluster.ts'
import {
  installedPrefix,
  installedSchedulers,
  prepareInstalled,
  type InstalledName,
} from './installed-schedulers.ts'
import { bootMachine, type Account, type MachinePlan, type RunOptions } from './machine.ts'
import { checkoutMount, installModules, limitToRhel8, type ModuleSystem } from './software.ts'
import type { SchedulerPlan } from './start-scheduler.ts'

export type SiteId =
  | 'slurm'
  | 'sge'
  | 'embedded'
  | 'hub'
  | 'firewalled'
  | 'proxied'
  | 'north'
  | 'south'
export type Flavour = (typeof flavours)[number]

export interface SiteOptions extends Pick<MachinePlan, 'system'> {
  /** Config keys with TOML values, such as `{ 'tariff.core_hour': '"2 cr"' }`. */
  readonly set?: Readonly<Record<string, string>>
  /**
   * How a cluster runs tasks: under job accounts through `sudo` (default), under job accounts of a
   * `root` daemon, or under the daemon's own account (`shared`).
   */
  readonly accounts?: 'sudo' | 'root' | 'shared'
  /** Variables of the daemon, as `Environment=` in its unit sets them. */
  readonly env?: Readonly<Record<string, string>>
  /** Default: `ada` and `bob`. */
  readonly users?: readonly string[]
  readonly modules?: ModuleSystem
  /** Whether `env` and `bwrap` reject the options that RHEL 8 lacks. */
  readonly rhel8?: boolean
  readonly slurm?: SlurmClusterOptions
  /** Another Slurm than that of the tests: `/usr`, or a directory of `install-slurm`. */
  readonly slurmPrefix?: string
  readonly gridEngine?: GridEngineOptions
  /** Replaces the site's scheduler. */
  readonly installed?: { readonly name: InstalledName; readonly cpus: number }
  /** Runs before the scheduler starts, so that compute nodes see its mounts. */
  readonly prepareSystem?: (site: CampusSite) => unknown
  /** Runs after the scheduler has started and before `gridnode init`. */
  readonly prepare?: (site: CampusSite) => unknown
}

export interface UserRunOptions extends RunOptions {
  /** Puts these commands of `gridnode compat` first in PATH, before the site's own scheduler. */
  readonly compat?: Flavour
  /** Restricts jobs of the compat commands to this site. */
  readonly host?: CampusSite
}

export interface User extends Account {
  attempt(script: string, options?: UserRunOptions): Promise<Ran>
  run(script: string, options?: UserRunOptions): Promise<string>
  /** The value of $SCRATCH. */
  readonly scratch: string
}

export interface CampusSite {
  readonly id: SiteId
  /** The name in the federation, such as `slurm.example`. */
  readonly name: string
  readonly scheduler: SchedulerKind
  /** Where the daemons of its Slurm are installed. */
  readonly slurmPrefix: string
  /** `ada`, `bob`, the service account `gridnode`, or `root`. */
  user(name: string): User
  /** A user on the login node, which only the site `firewalled` has. */
  onLoginNode(name: string): User
  /** The daemon's API, with the administrator's rights. */
  readonly client: RawClient
  /** Everything that the daemon has logged. */
  log(): string
  /** Resolves when the API responds. */
  start(variables?: Readonly<Record<string, string>>): Promise<void>
  /** Resolves when the daemon has exited. */
  stop(signal?: 'TERM' | 'KILL'): Promise<void>
  restart(): Promise<void>
}

interface Layout {
  readonly scheduler: SchedulerKind
  readonly firstUid: number
  readonly homes: string
  readonly scratch: string
  readonly software: string
  readonly modules: ModuleSystem
  readonly rhel8: boolean
  readonly set: Readonly<Record<string, string>>
}

const dataDirectory = '/srv/gridnode'
const jobsDirectory = '/shared/gridnode'
const flavours = ['slurm', 'posix', 'torque', 'grid_engine', 'lsf'] as const
const jobAccounts = [1, 2, 3, 4].map((n) => `gridjob${n}`)
const cluster = { 'scheduler.bubblewrap': 'true', 'staging.jobs': `"${jobsDirectory}"` }

function embeddedLayout(firstUid: number, modules: ModuleSystem = 'none'): Layout {
  return {
    scheduler: 'embedded',
    firstUid,
    homes: '/home',
    scratch: '/data/scratch',
    software: '/opt/software',
    modules,
    rhel8: false,
    set: { 'scheduler.cores': '8', 'scheduler.memory': '"16GiB"' },
  }
}

function slurmLayout(firstUid: number, software: string): Layout {
  return {
    scheduler: 'slurm',
    firstUid,
    homes: '/home',
    scratch: '/scratch',
    software,
    modules: 'lmod',
    rhel8: false,
    set: cluster,
  }
}

export const layouts: Readonly<Record<SiteId, Layout>> = {
  slurm: { ...slurmLayout(2_000, '/apps'), rhel8: true },
  sge: {
    scheduler: 'grid-engine',
    firstUid: 3_000,
    homes: '/users',
    scratch: '/lustre/scratch',
    software: '/sw',
    modules: 'environment-modules',
    rhel8: false,
    set: { ...cluster, 'scheduler.parallel_environment': '"smp"' },
  },
  embedded: embeddedLayout(4_000, 'lmod'),
  hub: embeddedLayout(5_000),
  firewalled: embeddedLayout(6_000),
  proxied: embeddedLayout(7_000),
  north: slurmLayout(9_000, '/apps'),
  south: slurmLayout(10_000, '/spack'),
}

/** Prices, credit and budgets keep their defaults. The long timeouts tolerate a busy machine. */
const everySite = {
  'api.socket_mode': '"0660"',
  'credit.require_approval': 'false',
  'market.window': '"15s"',
  'market.bid_validity': '"30s"',
  'market.award_within': '"60s"',
  'log.level': '"debug"',
}

export interface SitePlan extends SiteOptions, Pick<MachinePlan, 'network' | 'mounts'> {
  readonly id: SiteId
  readonly listen: string
  /** The federation to found, for the first site. */
  readonly found: string | undefined
  /** A second machine with the same accounts. It shares only one directory with the head node. */
  readonly loginNode?: Pick<MachinePlan, 'network' | 'shared'>
}

/** Returns the site after `gridnode init`, before its daemon starts. */
export async function buildSite(ctx: Context, plan: SitePlan): Promise<CampusSite> {
  const { id, network, loginNode, installed, users = ['ada', 'bob'] } = plan
  const layout: Layout = {
    ...layouts[id],
    ...(installed && { scheduler: installedSchedulers[installed.name].kind }),
  }
  const prefix = installed
    ? installedPrefix(installed.name)
    : (plan.slurmPrefix ?? slurmPrefix ?? '/usr')
  const hasPrefix = (installed !== undefined || layout.scheduler === 'slurm') && prefix !== '/usr'
  const mounts = { ...plan.mounts, ...(hasPrefix && { [prefix]: prefix }) }
  const mode = plan.accounts ?? (layout.scheduler === 'embedded' ? undefined : 'sudo')
  const accounts = ['gridnode', ...users].map((name, index) => ({
    name,
    uid: layout.firstUid + index,
    home: `${layout.homes}/${name}`,
    groups: users.includes(name) ? ['gridnode'] : [],
  }))
  const machine = await bootMachine(ctx, {
    hostname: `${id}-head`,
    system: plan.system,
    accounts,
    network,
    mounts,
    shared: loginNode?.shared,
  })
  const login =
    loginNode &&
    (await bootMachine(ctx, {
      hostname: `${id}-login`,
      accounts: accounts.map((one) => ({ ...one, groups: [] })),
      mounts,
      ...loginNode,
    }))
  const root = machine.account('root')
  const service = mode === 'root' ? root : machine.account('gridnode')
  const site: CampusSite = {
    id,
    name: `${id}.example`,
    scheduler: layout.scheduler,
    slurmPrefix: prefix,
    user: (name) => userOf(name === 'gridnode' ? service : machine.account(name), layout),
    onLoginNode(name) {
      if (!login) throw new Error(`${id} has no login node`)
      return userOf(login.account(name), layout)
    },
    ...daemonOf(ctx, service, {
      id,
      env: plan.env ?? {},
      limits: unitLimits(mode, machine.account('gridnode').uid),
    }),
  }
  await installSystem(root, layout, users, dataDirectory)
  await root.run(`install -d -o gridnode -g gridnode -m 750 ${dataDirectory} ${jobsDirectory}`)
  if (login) {
    await installSystem(login.account('root'), layout, users, Object.keys(loginNode.shared!)[0]!)
  }
  if (plan.rhel8 ?? layout.rhel8) await limitToRhel8(root)
  await plan.prepareSystem?.(site)
  await startScheduler(site, plan, prefix)
  await installModules(root, plan.modules ?? layout.modules, layout.software)
  if (mode === 'root') await root.run(`chown root ${dataDirectory} ${jobsDirectory}`)
  await plan.prepare?.(site)
  const hasJobAccounts = mode === 'sudo' || mode === 'root'
  const settings = Object.entries({ ...everySite, ...layout.set, ...plan.set })
  const printed = await service.run('mapfile -t args; gridnode init "${args[@]}"', {
    input: [
      `--scheduler=${layout.scheduler}`,
      `--listen=${plan.listen}`,
      ...(plan.found === undefined ? [] : [`--found=${plan.found}`]),
      ...(hasJobAccounts ? [`--job-accounts=${jobAccounts.join()}`] : []),
      ...(mode === 'shared' ? ['--set=accounts.shared=true'] : []),
      ...settings.map(([key, value]) => `--set=${key}=${value}`),
      site.name,
    ].join('\n'),
  })
  if (hasJobAccounts) {
    await root.run(`set -e
${/run as root:\n([^]*)\nnext:/.exec(printed)?.[1] ?? ''}
      for name in ${jobAccounts.join(' ')}; do
        install -d -o $name -g $name -m 700 ${layout.scratch}/$name
      done`)
  }
  return site
}

/** The setpriv options that emulate the unit and the drop-in of each setup. */
function unitLimits(mode: SiteOptions['accounts'], gid: number): string[] {
  if (mode === 'sudo') return []
  return [
    '--no-new-privs',
    ...(mode !== 'root'
      ? []
      : [
          `--regid=${gid}`,
          '--keep-groups',
          '--bounding-set=-all,+setuid,+setgid,+chown,+dac_override,+fowner,+kill',
        ]),
  ]
}

async function installSystem(
  root: Account,
  layout: Layout,
  users: readonly string[],
  siteDirectory: string,
): Promise<void> {
  root.write(
    '/etc/profile.d/site.sh',
    `export SCRATCH=${layout.scratch}/$USER GRIDNODE_DIR=${siteDirectory}\n`,
  )
  root.write('/etc/zsh/zprofile', "emulate sh -c '. /etc/profile'\n")
  const absent = [
    ...(layout.scheduler === 'slurm' ? [] : ['slurm-client']),
    ...(layout.scheduler === 'grid-engine' ? [] : ['gridengine-client']),
  ]
  await root.run(`set -e
    dpkg -L ${absent.join(' ')} 2>/dev/null | grep '^/usr/bin/' | xargs rm -f
    ln -s /opt/gridnode/cli/gridnode /usr/local/bin/
    for name in gridnode ${users.join(' ')}; do
      install -d -o $name -g $name -m 700 ${layout.scratch}/$name
    done`)
}

async function startScheduler(
  site: CampusSite,
  { slurm, gridEngine, installed }: SitePlan,
  prefix: string,
): Promise<void> {
  if (site.scheduler === 'embedded') return
  if (installed) await prepareInstalled(site.user('root'), installed.name)
  const variable = installed
    ? installedSchedulers[installed.name].variable
    : 'GRIDNODE_TEST_SLURM_PREFIX'
  const nodes = [
    { name: 'n1', cpus: 4 },
    { name: 'n2', cpus: 4 },
  ]
  const plan: SchedulerPlan = installed
    ? { kind: installed.name, cpus: installed.cpus }
    : site.scheduler === 'slurm'
      ? { kind: 'slurm', options: { nodes, ...slurm } }
      : { kind: 'grid-engine', options: { slots: 8, ...gridEngine } }
  // Without the login profile: the daemons must not pass it on to jobs.
  await site
    .user('root')
    .run(
      `cd ${checkoutMount} && env -i PATH="$PATH" ${variable}="$PREFIX" ` +
        'NODE_COMPILE_CACHE=$NODE_COMPILE_CACHE node_modules/.bin/node test/campus/start-scheduler.ts "$PLAN"',
      { env: { PLAN: JSON.stringify(plan), PREFIX: prefix } },
    )
}

function userOf(account: Account, layout: Layout): User {
  const withCompat = (script: string, { compat, host }: UserRunOptions = {}): string => {
    if (!compat) return script
    const bin = `~/.local/compat/${compat}`
    const sites = host ? `--sites=${host.name} ` : ''
    // The lock serializes the first commands of a user.
    return (
      `mkdir -p ${bin} && flock ${bin} sh -c 'test -e "$0.ready" || ` +
      `{ gridnode compat --flavour ${compat} "$0" >/dev/null && : >"$0.ready"; }' ${bin} || exit
      PATH=${bin}:$PATH
      ${host ? `export GRIDNODE_BATCH_OPTIONS="${sites}$GRIDNODE_BATCH_OPTIONS"` : ''}
      ${script}`
    )
  }
  return {
    ...account,
    scratch: `${layout.scratch}/${account.name}`,
    attempt: (script, options) => account.attempt(withCompat(script, options), options),
    run: (script, options) => account.run(withCompat(script, options), options),
  }
}

type Daemon = Pick<CampusSite, 'client' | 'log' | 'start' | 'stop' | 'restart'>

/** Runs the daemon as its systemd unit does: no login profile, and umask 077. */
function daemonOf(
  ctx: Context,
  service: Account,
  {
    id,
    env,
    limits,
  }: { id: SiteId; env: Readonly<Record<string, string>>; limits: readonly string[] },
): Daemon {
  const client = openRawClient(service.path(dataDirectory))
  let log = ''
  let current: { readonly pid: number; readonly ended: Promise<unknown> } | undefined
  // The daemon ends with its machine.
  ctx.after(() => (current = undefined))
  const start: Daemon['start'] = async (variables) => {
    const child = spawn(
      'nsenter',
      [
        ...service.prefix.slice(1),
        ...Object.entries({ ...env, ...variables }).map((pair) => pair.join('=')),
        'setpriv',
        ...limits,
        'sh',
        '-c',
        `umask 077; cd /; echo $$; exec gridnode start --dir ${dataDirectory} >&2`,
      ],
      { stdio: ['ignore', 'pipe', 'pipe'], detached: true },
    )
    child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text))
    const ended = once(child, 'exit')
    const [printed] = await Promise.race([once(child.stdout, 'data'), ended])
    const daemon = (current = { pid: Number(String(printed)), ended })
    // The unhandled rejection fails the running test at once, whatever it is waiting for.
    void ended.then(() => {
      if (current !== daemon) return
      throw new Error(`the daemon of ${id} exited unexpectedly: ${log.slice(-3_000)}`)
    })
    await eventually(() => client.get('/v1/info'), {
      what: `the daemon of ${id} responds`,
      unless: exitOf(child),
    })
  }
  const stop: Daemon['stop'] = async (signal = 'TERM') => {
    if (!current) return
    const { pid, ended } = current
    current = undefined
    await service.attempt(`kill -s ${signal} ${pid}`)
    await ended
  }
  return {
    client,
    start,
    stop,
    log: () => log,
    async restart() {
      await stop()
      await start()
    },
  }
}
