// Opens a campus of two unlike centers, with overflow if ada works at one with Slurm, and keeps
// native jobs waiting at both. README.md lists their differences.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { eventually, type Context } from '../../harness.ts'
import { slurmPrefix } from '../../real/debian/slurm-installation.ts'
import { slurmMissing, type SlurmClusterOptions } from '../../real/slurm-cluster.ts'
import { openCampus, type Campus, type CampusSite, type SiteOptions } from '../campus.ts'
import type { InstalledName } from '../installed-schedulers.ts'
import { setUpOverflow, slurmDirectory, type OverflowSite } from '../overflow/overflow-site.ts'
import { layouts } from '../site.ts'
import { centerCores, fill, queueBlockedJobs, queueWideJob } from './schedulers/queues.ts'
import {
  installCenterModules,
  installOwnPrograms,
  missingSoftware,
  softwareMount,
  softwarePrefix,
  type CenterId,
  type OwnProgram,
} from './software.ts'

export const variants = ['normal', 'unfiltered', 'exchanged', 'refusing'] as const
export type Variant = (typeof variants)[number]

/**
 * - `published`: north is Debian 12 and south Debian 13. The home exports its modules and its system.
 * - `unpublished`: the same, but the home exports only its modules.
 * - `home-only`: as `unpublished`, but the host has this machine's system and none of the modules.
 * - `machine`: both have this machine's system and none of the modules, and nothing is exported.
 */
export const systemChoices = ['published', 'unpublished', 'home-only', 'machine'] as const
export type Systems = (typeof systemChoices)[number]

export interface CentersPlan {
  /**
   * `unfiltered` omits north's submit filter, which hides other faults. With `refusing`, the host
   * also bids but starts no guest job. `exchanged` makes south the home.
   */
  readonly variant: Variant
  /** Default: `machine`. */
  readonly systems?: Systems
  /** The prefix of an Apptainer that the host uses instead of bubblewrap. */
  readonly apptainer?: string | undefined
  /** The programs to install in ada's home directory. */
  readonly own: readonly OwnProgram[]
  /** The host too has a running job and a wide one that waits for it, from before the setup. */
  readonly hasBusyHost?: boolean
  /** No administrator has set up gridnode. */
  readonly withoutDaemons?: boolean
  /** The users of both centers, including ada and bob. */
  readonly users?: readonly string[]
  /** Further config keys of both daemons, with TOML values. */
  readonly set?: Readonly<Record<string, string>>
  /** Further lines of the home's slurm.conf. */
  readonly homeConfiguration?: readonly string[]
  /** The scheduler that north runs instead of Slurm, on one node. */
  readonly northScheduler?: InstalledName | undefined
  /** The Slurm of north, as a directory of `install-slurm`. Default: its Debian's, or that of the tests. */
  readonly northSlurm?: string | undefined
  /** The Slurm of south, as a directory of `install-slurm`. Default: its system's. */
  readonly southSlurm?: string | undefined
}

export interface Centers {
  readonly campus: Campus
  readonly variant: Variant
  readonly home: CampusSite
  readonly host: CampusSite
  /** Only a home with Slurm has it. */
  readonly overflow: OverflowSite | undefined
  /** Occupies the home's remaining cores, and returns the function that frees them. */
  fillHome(freeCoresPerNode?: number): Promise<() => Promise<void>>
  /** The same at a busy host. Slurm expects these cores to be free first. */
  fillHost(freeCoresPerNode?: number): Promise<() => Promise<void>>
  /** The number of guest jobs that a refusing host has rejected. */
  refusals(): number
  /** The possible order is `normal`, `unfiltered`, `refusing`. */
  changeTo(variant: Variant): Promise<void>
}

const nodes = ['n1', 'n2'].map((name) => ({ name, cpus: centerCores / 2, memoryMib: 65_536 }))
const refusalLog = '/var/log/refusals'

export function homeOf(variant: Variant): CenterId {
  return variant === 'exchanged' ? 'south' : 'north'
}

export async function openCenters(ctx: Context, plan: CentersPlan): Promise<Centers> {
  const { variant, own, apptainer, systems = 'machine', users = ['ada', 'bob'] } = plan
  const homeId = homeOf(variant)
  const hostId = homeId === 'north' ? 'south' : 'north'
  const rooted: CenterId[] =
    systems === 'machine' ? [] : systems === 'home-only' ? [homeId] : [homeId, hostId]
  const { northSlurm = rooted.includes('north') ? '/usr' : slurmPrefix, southSlurm = '/usr' } = plan
  const missing = [
    ...slurmMissing({ accounting: true }),
    ...(northSlurm === undefined ? ['test/real/install-slurm'] : []),
    ...[northSlurm, southSlurm]
      .filter((prefix) => prefix !== undefined && !existsSync(`${prefix}/sbin/slurmd`))
      .map((prefix) => `Slurm in ${prefix}`),
    ...missingSoftware(rooted, homeId, own).map(
      (program) => `${program} of test/campus/centers/install-software`,
    ),
  ]
  if (missing.length > 0) ctx.skip(`the centers need ${missing.join(', ')}; see .ci/run`)
  const hasDaemons = !plan.withoutDaemons
  const hasFilter = variant === 'normal' || variant === 'exchanged'
  const center = (id: CenterId, prefix: string, common: SiteOptions): SiteOptions => {
    const options = rooted.includes(id) ? withOwnSystem(id, common, id === homeId) : common
    return {
      ...(id === hostId && apptainer ? withApptainer(options, apptainer) : options),
      slurmPrefix: prefix,
      users,
      slurm: withCommonSettings(
        options.slurm!,
        id === hostId ? rateLimit(prefix, options.system) : plan.homeConfiguration,
      ),
    }
  }
  const north: SiteOptions = {
    ...northWith(users),
    ...(plan.northScheduler && { installed: { name: plan.northScheduler, cpus: centerCores } }),
  }
  const campus = await openCampus(ctx, {
    sites: {
      north: center(
        'north',
        northSlurm!,
        hasFilter ? north : { ...north, slurm: { ...north.slurm, submitFilter: '' } },
      ),
      south: center('south', southSlurm, south),
    },
    mounts: { [softwareMount]: softwarePrefix, ...(apptainer && { [apptainer]: apptainer }) },
    set: plan.set ?? {},
    inPlace: true,
    withoutDaemons: !hasDaemons,
  })
  const [home, host] = [campus.site(homeId), campus.site(hostId)]
  if (hasDaemons && !plan.northScheduler) await associateJobAccounts(campus.site('north'))
  await installOwnPrograms(home, own)
  if (hasDaemons && systems !== 'machine') {
    await Promise.all([home, host].map((site) => site.user('gridnode').run('gridnode admin probe')))
  }
  if (systems === 'published') await publishSystem(home)
  await Promise.all([home, host].map(queueBlockedJobs))
  await Promise.all((plan.hasBusyHost ? [home, host] : [home]).map(queueWideJob))
  const overflow = hasDaemons && home.scheduler === 'slurm' ? await setUpOverflow(home) : undefined
  // No job leaves unless the self-test has passed.
  if (variant === 'refusing') await refuseGuests(host)
  let current = variant
  return {
    campus,
    get variant() {
      return current
    },
    home,
    host,
    overflow,
    fillHome: (freeCoresPerNode = 0) =>
      fill(home, { freeCores: freeCoresPerNode * nodes.length, minutes: 300 }),
    fillHost: (freeCoresPerNode = 0) =>
      fill(host, { freeCores: freeCoresPerNode * nodes.length, minutes: 120 }),
    refusals: () => (current === 'refusing' ? host.user('root').read(refusalLog).length : 0),
    async changeTo(next) {
      if (next === current) return
      if (current === 'normal') await allowModifications(home)
      if (next === 'refusing') {
        await refuseGuests(host)
        await host.user('bob').run('scancel -n after-wide; scancel -n wide; scancel -n long')
      }
      current = next
    },
  }
}

const northWith = (users: readonly string[]): SiteOptions => ({
  slurm: {
    clusterName: 'north',
    accounting: true,
    configuration: [
      'AccountingStorageEnforce=associations,limits,qos',
      'PriorityType=priority/multifactor',
      'PriorityWeightAge=1000',
      'PriorityWeightFairshare=10000',
      'PriorityWeightJobSize=500',
      'PriorityWeightQOS=2000',
      'MpiDefault=pmi2',
      'TaskProlog=/etc/task-prolog',
    ],
    submitFilter: `function slurm_job_submit(job, partitions, uid) return slurm.SUCCESS end
function slurm_job_modify(change, job, partitions, uid)
  if uid == 0 then return slurm.SUCCESS end
  slurm.log_user("jobs cannot be modified; cancel the job and submit it again")
  return slurm.ESLURM_ACCESS_DENIED or slurm.ERROR
end
`,
  },
  async prepareSystem(site) {
    const root = site.user('root')
    root.write(
      '/etc/task-prolog',
      `#!/bin/sh
scratch=/tmp/job.$SLURM_JOB_ID
/bin/mkdir -p "$scratch"
echo "export SCRATCH_DIR=$scratch"
echo "export SLURM_TMPDIR=$scratch"
echo "export OMP_NUM_THREADS=\${SLURM_CPUS_PER_TASK:-1}"
# Slurm 26.05 gives a batch script a step ID, so Open MPI 4 assumes that srun has started it.
if [ "$SLURM_STEP_ID" = -5 ]; then echo "unset SLURM_STEP_ID"; fi
`,
    )
    root.write('/etc/profile.d/locale.sh', 'export LANG=en_US.UTF-8\n')
    // A size limit replaces the quota, which few kernels of test machines support.
    await root.run(`set -e
      cp -a ${softwareMount}/system/. /usr/
      ln -sf /usr/share/zoneinfo/America/Chicago /etc/localtime
      mount -t tmpfs -o size=2g,mode=700,uid=ada,gid=ada home /home/ada`)
  },
  prepare: (site) =>
    site.scheduler === 'slurm' &&
    site.user('root').run(`set -e
      sacctmgr -i add account chem,guests
      sacctmgr -i add user ${users.join()} account=chem
      sacctmgr -i modify qos normal set MaxWall=1-0 MaxJobsPerUser=100 MaxSubmitJobsPerUser=500 \\
        MaxTRESPerUser=cpu=128`),
})

const south: SiteOptions = {
  set: { 'scheduler.routes': '[{ account = "guests" }]' },
  slurm: {
    clusterName: 'south',
    configuration: ['MpiDefault=none'],
    submitFilter: `function slurm_job_submit(job, partitions, uid)
  if job.account or uid == 0 then return slurm.SUCCESS end
  slurm.log_user("specify your project with --account")
  return slurm.ESLURM_INVALID_ACCOUNT
end
function slurm_job_modify(change, job, partitions, uid) return slurm.SUCCESS end
`,
  },
  prepareSystem: (site) =>
    site.user('root').run(`set -e
      rm -rf /usr/bin/bc /usr/lib/*/libfftw3.so* /usr/lib/locale/{locale-archive,en_*}
      ln -sf /usr/share/zoneinfo/Etc/UTC /etc/localtime
      cd /
      while sleep 5; do
        find /scratch /shared -type f -atime +30 -mtime +30 -delete || :
      done </dev/null &>/dev/null &`),
}

/** The administrator chooses what `prepareSystem` has installed without a package. */
async function publishSystem(home: CampusSite): Promise<void> {
  // Versions up to 0.6 send all files, and lack the option.
  await home.user('gridnode').run(`set --
    if gridnode admin publish-system --help | grep -q -e --include; then
      for path in /etc /usr/bin/bc /usr/lib/*/libfftw3.so*; do
        [ ! -e "$path" ] || set -- "$@" --include "$path"
      done
    fi
    gridnode admin publish-system "$@"`)
}

function withOwnSystem(id: CenterId, options: SiteOptions, isHome: boolean): SiteOptions {
  return {
    ...options,
    system: `${softwarePrefix}/${id}/root`,
    // Environment Modules is a package of south's system.
    ...(id === 'south' && { modules: 'none' }),
    set: {
      ...options.set,
      ...(isHome && {
        'data.export_software': `["${layouts[id].software}"]`,
        'data.licensed_modules': '["Solver"]',
      }),
    },
    async prepareSystem(site) {
      await options.prepareSystem?.(site)
      await installCenterModules(site)
    },
  }
}

function withApptainer(options: SiteOptions, prefix: string): SiteOptions {
  return {
    ...options,
    set: { ...options.set, 'scheduler.bubblewrap': 'false', 'scheduler.apptainer': '"userns"' },
    async prepareSystem(site) {
      await options.prepareSystem?.(site)
      await site.user('root').run(`rm /usr/bin/bwrap; ln -s ${prefix}/bin/apptainer /usr/local/bin`)
    },
  }
}

function withCommonSettings(
  options: SlurmClusterOptions,
  further: readonly string[] = [],
): SlurmClusterOptions {
  return {
    ...options,
    nodes,
    minJobAgeSeconds: 86_400,
    configuration: [
      ...options.configuration!,
      'SelectTypeParameters=CR_CPU_Memory',
      'DefMemPerCPU=1000',
      'KillWait=10',
      'SchedulerParameters=bf_continue,bf_interval=2,sched_interval=2,batch_sched_delay=0',
      // Slurm delays a requeued job until its credential has expired.
      `AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=20`,
      ...further,
    ],
  }
}

/** Slurm has `rl_enable` since 23.02. */
function rateLimit(prefix: string, system = '/'): string[] {
  const args = [prefix === '/usr' ? system : '/', `${prefix}/sbin/slurmd`, '-V']
  const version = execFileSync('/usr/sbin/chroot', args, { encoding: 'utf8' })
  return Number(/ (\d+)\./.exec(version)?.[1]) >= 23 ? ['SlurmctldParameters=rl_enable'] : []
}

/** The controller looks up a user's ID when the association is added, so the account must exist. */
async function associateJobAccounts(site: CampusSite): Promise<void> {
  const root = site.user('root')
  await root.run('sacctmgr -i add user gridjob1,gridjob2,gridjob3,gridjob4 account=guests')
  await eventually(() => root.run('sudo -u gridjob4 sbatch --test-only -t 1 --wrap true 2>&1'))
}

/** Slurm loads the filter again when its file has changed. */
async function allowModifications(site: CampusSite): Promise<void> {
  await site.user('root').run(`sed -i 's/uid == 0/true/' ${slurmDirectory}/job_submit.lua`)
}

/** Only a wrapper can tell a test from a submission; a submit filter would prevent the bid. */
async function refuseGuests(host: CampusSite): Promise<void> {
  const root = host.user('root')
  await root.run(`mv /usr/bin/sbatch /usr/libexec/; install -m 666 /dev/null ${refusalLog}`)
  root.write(
    '/usr/bin/sbatch',
    `#!/bin/sh
case "$(/usr/bin/id -un) $*" in
  *--test-only*) ;;
  gridjob*)
    echo >>${refusalLog}
    echo 'sbatch: error: the allocation service does not respond' >&2
    exit 1 ;;
esac
exec /usr/libexec/sbatch "$@"
`,
  )
}
