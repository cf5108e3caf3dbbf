// Compares the report of a test job with the site's configuration and offer, and names the setting
// that resolves each difference. Pure.

import { stripVTControlCharacters } from 'node:util'
import type { ProbeCheck } from '../../../protocol/api/health.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { printable } from '../../../protocol/base/printable.ts'
import { formatBytes, formatDuration, mebibyte, plural } from '../../../protocol/base/units.ts'
import { distributionOf } from '../../../protocol/rules/jobs/platform/distribution.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import { compareVersions } from '../../../protocol/rules/jobs/platform/version-order.ts'
import {
  chunksOf,
  type ApptainerMode,
  type Isolation,
  type LocalAccount,
} from '../../scheduler/driver.ts'
import { parseAvailable } from '../platform/module-output.ts'
import { isolationVerdict } from './isolation.ts'
import { cleanupPrograms, requiredPrograms, type Report } from './script.ts'
import type { Target } from './targets.ts'

/** What the site has promised, by its configuration or in its offer. */
export interface Promises {
  readonly jobsDirectory: string
  /** Whether the keys of [scheduler] for batch schedulers apply. */
  readonly isBatch: boolean
  readonly hasSandbox: boolean
  readonly isolation?: Isolation | undefined
  readonly bubblewrap: boolean
  readonly apptainer?: ApptainerMode | undefined
  /** Why the installation has no recorder, and where to get it. */
  readonly missingRecorder?: string | undefined
  readonly memoryEnforced: boolean
  readonly imageRuntime: 'bubblewrap' | 'apptainer' | undefined
  /** The container programs in the offer. */
  readonly containerPrograms: readonly string[]
  readonly program: string
  readonly arch: string
  readonly platform: Partial<OwnPlatform>
  /** Whether `platform` is preliminary, because the daemon is still listing the modules. */
  readonly isDetecting?: boolean
  /** CPU features that only some nodes have, which the scheduler selects. */
  readonly nodeFeatures: readonly string[]
}

export interface Evidence {
  readonly report: Report
  readonly target: Target
  readonly account: LocalAccount | undefined
  readonly site: Promises
  /** By the daemon's clock, the script finished within this period. */
  readonly period: { readonly fromEpochMs: number; readonly untilEpochMs: number }
}

type Verdict = Omit<ProbeCheck, 'check'>
type Judge = (evidence: Evidence) => Verdict | undefined

const clockOffMsMax = 30_000
const namesMax = 8

const ok = (text: string): Verdict => ({ result: 'ok', text })
const finding =
  (result: Verdict['result']) =>
  (text: string, todo: string, settings?: Verdict['settings']): Verdict => ({
    result,
    text,
    todo,
    ...(settings && { settings }),
  })
const [note, problem] = [finding('note'), finding('problem')]
const usingApptainer = (mode = 'none') => ({ 'scheduler.apptainer': `"${mode}"` })
const withoutImages = { 'data.images': '"none"' }
const first = (report: Report, key: string): string => report.get(key)?.[0] ?? ''
const numberOf = (report: Report, key: string): number => Number(first(report, key)) || 0
const listed = (names: readonly string[]): string =>
  names.slice(0, namesMax).join(', ') +
  (names.length > namesMax ? ` and ${names.length - namesMax} more` : '')

/** Returns undefined if one attempt of the command succeeded. */
function errorOf(report: Report, key: string): string | undefined {
  const attempts = report.get(key) ?? ['127 not installed']
  if (attempts.some((one) => /^0( |$)/.test(one))) return undefined
  const [, code, message] = /^(\d*) ?(.*)/.exec(attempts[0]!)!
  return code === '124' ? 'no response' : stripVTControlCharacters(message!) || `exit code ${code}`
}

const apptainerPath = "put apptainer or singularity in the PATH of the job account's login shell"
const apptainerSettings =
  'install Apptainer 1.1 or SingularityCE 3.9 or later, and allow users to run directories, ' +
  'to bind paths and to see /dev in its configuration'

/** A user namespace comes first, because a task in it can start containers itself. */
function workingMode(report: Report): ApptainerMode | undefined {
  return (['userns', 'setuid'] as const).find((mode) => !errorOf(report, `view_${mode}`))
}

function judgeView(report: Report, mode: ApptainerMode): Verdict {
  const [error, best] = [errorOf(report, `view_${mode}`), workingMode(report)]
  const setting = `set scheduler.apptainer = "${best ?? 'none'}"`
  if (error !== undefined) {
    const fix = report.has(`view_${mode}`) ? apptainerSettings : apptainerPath
    const text = `Apptainer cannot mount a job's directory: ${error}`
    return problem(text, best ? setting : `${fix}, or ${setting}`, usingApptainer(best))
  }
  return mode === best
    ? ok(`Apptainer mounts a job's directory (${mode})`)
    : note('user namespaces work, but guest jobs of sbatch cannot start containers', setting)
}

export function judge(evidence: Evidence): ProbeCheck[] {
  return Object.entries(judges).flatMap(([check, one]) => {
    const verdict = one(evidence)
    // Another task of the account could have written the report.
    const text = clip(printable(verdict?.text ?? ''), 600)
    const todo = verdict?.todo && { todo: clip(printable(verdict.todo), 600) }
    return verdict ? [{ check: check as ProbeCheck['check'], ...verdict, text, ...todo }] : []
  })
}

const judges: Partial<Record<ProbeCheck['check'], Judge>> = {
  directory({ report, site: { jobsDirectory } }) {
    const [write, execute] = [errorOf(report, 'write'), errorOf(report, 'execute')]
    const todo = 'set staging.jobs to a shared file system that the nodes mount with rw and exec'
    if (write) return problem(`cannot write to ${jobsDirectory}: ${write}`, todo)
    if (execute) return problem(`cannot run programs in ${jobsDirectory}: ${execute}`, todo)
    return ok(`${jobsDirectory} is visible and writable`)
  },

  account({ report, account, site }) {
    const [user, uid] = [first(report, 'user'), first(report, 'uid')]
    if (account && !site.hasSandbox && (user !== account.name || uid !== String(account.uid))) {
      return problem(
        `the job runs as ${user || 'no known user'} (uid ${uid}), not as ${account.name} (uid ${account.uid})`,
        'create the accounts of accounts.map and accounts.pool on every node, with the same IDs',
      )
    }
    if (report.has('reads_keys') && (account || site.hasSandbox)) {
      return problem(
        "the job can read the site's keys",
        'run chmod 700 on keys/ in the data directory',
      )
    }
    return ok(`runs as ${user || `uid ${uid}`}${site.hasSandbox ? ', in a sandbox' : ''}`)
  },

  isolation({ account, site }) {
    const hasView = site.bubblewrap || !!site.apptainer
    return isolationVerdict({ ...site, hasAccount: !!account, hasView })
  },

  programs({ report, account, site }) {
    const lacking = (names: readonly string[]): string =>
      names.filter((name) => report.get('missing')?.includes(name)).join(', ')
    const todo = "install these programs on the nodes, in the PATH of the job account's login shell"
    const required = lacking(requiredPrograms)
    if (required) return problem(`the job script needs ${required}`, todo)
    if (
      (site.bubblewrap || site.apptainer || site.hasSandbox) &&
      report.has('recorder') &&
      errorOf(report, 'recorder')
    ) {
      return problem(
        'tasks cannot be recorded, so checked jobs do not start',
        site.missingRecorder ??
          "permit ptrace (kernel.yama.ptrace_scope 0 or 1) and seccomp, on nodes of the daemon's architecture",
      )
    }
    const cleanup = account && site.isBatch && lacking(cleanupPrograms)
    const effects = [
      ...(cleanup
        ? [`without ${cleanup}, the node is not cleaned after a user of the account pool`]
        : []),
      ...(site.apptainer === 'userns' && lacking(['nsenter'])
        ? ['without nsenter, the MPI ranks of srun cannot share memory']
        : []),
    ]
    return effects.length > 0
      ? note(effects.join('; '), todo)
      : ok('has the programs of the job script')
  },

  bubblewrap({ report, site }) {
    if (!site.isBatch || site.apptainer) return undefined
    const error = errorOf(report, 'bwrap') ?? errorOf(report, 'view')
    if (error === undefined) {
      return site.bubblewrap
        ? ok('bubblewrap works')
        : note(
            'bubblewrap works, but the site refuses guest jobs of sbatch and jobs that bring software',
            'set scheduler.bubblewrap = true',
            { 'scheduler.bubblewrap': 'true' },
          )
    }
    const lacksNamespaces = report.has('userns') && errorOf(report, 'userns') !== undefined
    const causes = [
      report.has('bwrap') ? `bubblewrap fails: ${error}` : 'bubblewrap is not installed',
      ...(lacksNamespaces ? ['user namespaces are disabled'] : []),
    ].join('; ')
    const fix = [
      ...(report.has('bwrap') ? [] : ['install bubblewrap']),
      ...(lacksNamespaces ? ['allow user namespaces (sysctl user.max_user_namespaces)'] : []),
    ]
    const action = `${fix.join(' and ') || 'fix bubblewrap'} on the nodes`
    const mode = workingMode(report)
    const instead = mode && `scheduler.apptainer = "${mode}"`
    if (site.bubblewrap) {
      const also = instead ? ` and ${instead}` : ''
      return problem(causes, `${action}, or set scheduler.bubblewrap = false${also}`, {
        'scheduler.bubblewrap': 'false',
        ...usingApptainer(mode),
      })
    }
    if (instead)
      return note(
        `${causes}; Apptainer works`,
        `for guest jobs of sbatch, set ${instead}`,
        usingApptainer(mode),
      )
    const enable = `for guest jobs of sbatch, ${action} and set scheduler.bubblewrap = true`
    return report.has('view_setuid')
      ? note(
          `${causes}; Apptainer fails: ${errorOf(report, 'view_setuid')}`,
          `${enable}, or ${apptainerSettings}`,
        )
      : note(causes, `${enable}, or ${apptainerPath}`)
  },

  images({ report, site }) {
    if (!site.isBatch || site.imageRuntime !== 'bubblewrap') return undefined
    const error = errorOf(report, 'change_root')
    if (error === undefined) return ok('can enter images')
    // Otherwise the check of bubblewrap has the cause.
    if (site.bubblewrap && errorOf(report, 'bwrap') !== undefined) return undefined
    return problem(
      `cannot enter an image: ${error}`,
      'install bubblewrap and util-linux 2.35 or Python 3 on the nodes, or set data.images = "none"',
      withoutImages,
    )
  },

  apptainer({ report, site }) {
    if (!site.isBatch) return undefined
    const view = site.apptainer && judgeView(report, site.apptainer)
    if (view?.result === 'problem') return view
    if (site.imageRuntime === 'apptainer' && errorOf(report, 'apptainer') !== undefined) {
      return problem(
        `Apptainer: ${errorOf(report, 'apptainer')}`,
        'install Apptainer on the nodes, or set data.images = "auto"',
      )
    }
    if (site.imageRuntime === 'apptainer' && workingMode(report) === 'setuid') {
      return problem(
        `images need user namespaces: ${errorOf(report, 'view_userns')}`,
        'allow user namespaces on the nodes, or set data.images = "none"',
      )
    }
    const broken = site.containerPrograms.find((name) => errorOf(report, name) !== undefined)
    if (broken !== undefined) {
      return problem(
        `the site offers ${broken}, but on the node: ${errorOf(report, broken)}`,
        `install ${broken} on the nodes, or remove it from the daemon's PATH and [attributes]`,
      )
    }
    if (view?.result === 'note') return view
    if (errorOf(report, 'apptainer') !== undefined)
      return view ?? ok('has no Apptainer, and offers none')
    const version = /\d[\w.+~-]*/.exec(first(report, 'apptainer').slice(2))?.[0] ?? ''
    return site.containerPrograms.includes('apptainer')
      ? (view ?? ok(`has Apptainer ${version}`))
      : note(
          `the node has Apptainer ${version}, but the site does not offer it`,
          `set software_apptainer = "${version}" in [attributes]`,
        )
  },

  program({ report, site: { program, isBatch } }) {
    if (program === '') {
      const found = first(report, 'program_found')
      if (!isBatch) return undefined
      return note(
        'the site refuses jobs that submit jobs (--may-submit)',
        found === ''
          ? 'to accept them, install gridnode on the nodes and set scheduler.program'
          : `to accept them, set scheduler.program = "${found}"`,
      )
    }
    const error = errorOf(report, 'program')
    if (error !== undefined) {
      return problem(
        `${program} fails on the node: ${error}`,
        'set scheduler.program to the path of gridnode on the nodes, or remove it',
      )
    }
    return errorOf(report, 'port') === undefined
      ? ok(`${program} works, and reaches the site's port`)
      : problem(
          "the node cannot connect to the site's port, so its jobs cannot submit jobs",
          'admit the nodes in the firewall, correct network.listen, or remove scheduler.program',
        )
  },

  platform({ report, site: { platform, arch, nodeFeatures } }) {
    const libc = /[\d.]+$/.exec(first(report, 'libc'))?.[0]
    const release = report.get('os_release')
    const distribution = release && distributionOf(release.join('\n'))
    const flags = report.get('cpu_flags')?.[0]?.split(' ')
    const differences: (readonly [text: string, key: string, value: string])[] = []
    const compare = (key: string, has: string, offered: string, section = 'platform'): number =>
      differences.push([`has ${has}, not ${offered}`, `${section}.${key}`, JSON.stringify(has)])
    const subtract = (
      key: 'programs' | 'cpu_features' | 'cvmfs',
      lacks: (name: string) => boolean | undefined,
    ): void => {
      const all: readonly string[] = platform[key] ?? []
      const rest = JSON.stringify(all.filter((name) => !lacks(name)))
      if (all.some(lacks))
        differences.push([`lacks ${listed(all.filter(lacks))}`, `platform.${key}`, rest])
    }
    const machine = first(report, 'arch')
    if (machine !== '' && machine !== arch) compare('arch', machine, arch, 'attributes')
    if (libc && platform.libc && compareVersions(libc, platform.libc) < 0)
      compare('libc', libc, platform.libc)
    if (distribution && platform.distribution && distribution !== platform.distribution)
      compare('distribution', distribution, platform.distribution)
    subtract(
      'cpu_features',
      (name) => flags?.includes(name) === false && !nodeFeatures.includes(name),
    )
    subtract('programs', (name) => report.get('missing')?.includes(name))
    subtract('cvmfs', (name) => report.get('missing_cvmfs')?.includes(name))
    if (differences.length === 0)
      return ok([machine, distribution, libc && `glibc ${libc}`].filter(Boolean).join(', '))
    return problem(
      `the node differs from the site's offer: it ${differences.map(([text]) => text).join('; it ')}`,
      `set ${differences.map(([, key, value]) => `${key} = ${value}`).join(' and ')}`,
      Object.fromEntries(differences.map(([, key, value]) => [key, value])),
    )
  },

  modules({ report, site }) {
    if (site.isDetecting)
      return note("not compared: the daemon was still listing the site's modules", 'probe again')
    // The others become available only after their parents are loaded.
    const offered = site.platform.modules?.lines.match(/^\S+(?=$| {2})/gm) ?? []
    const found = new Set(
      parseAvailable(report.get('module')?.join('\n') ?? '').map(({ name }) => name),
    )
    const missing = offered.filter((name) => !found.has(name))
    if (missing.length === 0) {
      return offered.length === 0 && found.size > 0
        ? note(
            `the node has ${plural(found.size, 'module')}, but the site offers none`,
            "save a node's 'module -t avail' in a file, and set platform.modules_file",
          )
        : ok(
            offered.length === 0
              ? 'offers no modules'
              : `has the ${plural(offered.length, 'offered module')}`,
          )
    }
    return problem(
      report.has('module_system')
        ? `the node lacks ${missing.length} of the offered modules: ${listed(missing)}`
        : `the site offers ${plural(offered.length, 'module')}, but the job has no module command`,
      site.hasSandbox
        ? 'add the directories of the modules to scheduler.sandbox_paths'
        : "mount the modules on the nodes, or set platform.modules_file to a node's 'module -t avail'",
    )
  },

  gpus({ report, target }) {
    const requested = chunksOf(target.resources)[0]!.gpusPerNode
    const models =
      report.get('gpu')?.flatMap((line) => /^GPU \d+: ([^(]*)/.exec(line)?.[1]?.trim() ?? []) ?? []
    if (requested === 0) {
      if (models.length === 0) return undefined
      return note(
        `a job without GPUs can use ${plural(models.length, 'GPU')}, free of charge`,
        'confine devices in the scheduler (Slurm: ConstrainDevices=yes)',
      )
    }
    if (models.length >= requested) return ok(`sees ${listed(models)}`)
    const todo = "check the GPU driver on the node, and the scheduler's definition of its GPUs"
    if (report.has('nvidia_smi') && !report.get('gpu_device')?.includes('/dev/kfd')) {
      const error = errorOf(report, 'nvidia_smi') ?? `it lists ${plural(models.length, 'GPU')}`
      return problem(`the job requested ${plural(requested, 'GPU')}; nvidia-smi: ${error}`, todo)
    }
    if (report.has('gpu_device')) return ok(`can open ${listed(report.get('gpu_device')!)}`)
    const assigned = first(report, 'gpu_variable')
    return assigned === ''
      ? problem(`the job requested ${plural(requested, 'GPU')}, but sees none`, todo)
      : note(`GPU ${assigned} is assigned, but the job finds no NVIDIA or AMD device`, todo)
  },

  memory({ report, target, site }) {
    const requested = chunksOf(target.resources)[0]!.memoryBytesPerNode
    const limit = Math.min(
      ...(report.get('memory_limit') ?? []).map((bytes) => Number(bytes) || Infinity),
      numberOf(report, 'ulimit_kib') * 1024 || Infinity,
    )
    if (limit < requested * 0.9) {
      return problem(
        `the job requested ${formatBytes(requested)} of memory, but may use ${formatBytes(limit)}`,
        'check how memory is requested: scheduler.routes, scheduler.arguments, scheduler.memory_complex',
      )
    }
    if (!site.isBatch) return ok('memory limits are enforced')
    const perCore = numberOf(report, 'allocated_mib_per_core') * numberOf(report, 'cores_allocated')
    const allocated = Math.max(requested, (numberOf(report, 'allocated_mib') || perCore) * mebibyte)
    // A larger limit is that of a container or of all jobs together.
    if (limit <= 2 * allocated) {
      const text = `memory is limited to ${formatBytes(limit)}`
      return site.memoryEnforced
        ? ok(text)
        : note(text, 'set scheduler.memory_enforced = true', {
            'scheduler.memory_enforced': 'true',
          })
    }
    return site.memoryEnforced
      ? note(
          'neither a cgroup nor a resource limit restricts the memory of the job',
          'set scheduler.memory_enforced = false, unless the scheduler polls the usage and kills jobs',
        )
      : ok('memory is not limited, as scheduler.memory_enforced states')
  },

  node_memory({ report, target }) {
    if (!target.lacksMemory) return undefined
    const mib = Math.floor(numberOf(report, 'node_kib') / 1024)
    return note(
      `the scheduler does not know the memory of its nodes, so the offer is a guess; this one has ${mib} MiB`,
      `define it in the scheduler (Slurm: RealMemory=${Math.floor(mib * 0.95)} in slurm.conf)`,
    )
  },

  priority({ target }) {
    if (!target.ignoresNice) return undefined
    return note(
      'guest jobs do not yield to local jobs, because all priority weights of Slurm are 0',
      'set PriorityType=priority/basic or a weight such as PriorityWeightFairshare in slurm.conf',
    )
  },

  cores({ report, target }) {
    const requested = chunksOf(target.resources)[0]!.coresPerNode
    const usable = numberOf(report, 'cores_usable')
    const allocated = numberOf(report, 'cores_allocated')
    const text = `requested ${plural(requested, 'core')}`
    if (usable > 0 && usable < requested) {
      return note(
        `${text}, but can use ${usable}`,
        "compare the scheduler's CPU count with the node's",
      )
    }
    const { coresCharged } = target
    if (allocated === 0) return ok(text)
    if (allocated <= coresCharged) {
      const charged = coresCharged > requested ? `, charges ${coresCharged}` : ''
      return ok(`${text}, allocated ${allocated}${charged}`)
    }
    return note(
      `${text}; the scheduler allocated ${allocated}, but the site charges ${coresCharged}`,
      'if jobs get whole nodes on Slurm, add "--exclusive" to the arguments of the route; ' +
        'otherwise cover the difference in [tariff]',
    )
  },

  clock({ report, period }) {
    const epochMs = numberOf(report, 'clock') * 1000
    if (epochMs === 0) return undefined
    const [aheadMs, behindMs] = [epochMs - period.untilEpochMs, period.fromEpochMs - epochMs]
    if (Math.max(aheadMs, behindMs) <= clockOffMsMax) return ok("agrees with the daemon's")
    const amount = formatDuration(Math.floor(Math.max(aheadMs, behindMs) / 1000))
    return problem(
      `the node's clock is at least ${amount} ${aheadMs > 0 ? 'ahead of' : 'behind'} the daemon's`,
      'synchronize both machines with NTP',
    )
  },
}
