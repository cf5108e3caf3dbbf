// Detects the platform of the daemon's machine as a login shell sees it: the C library, the
// distribution, the CPU features, common programs and modules [PLATFORM-2].

import { readdir, readFile } from 'node:fs/promises'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { cpuFeatureNames } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import { repositoriesMax, repositoryName } from '../../../protocol/rules/jobs/platform/cvmfs.ts'
import {
  distributionOf,
  osReleasePaths,
} from '../../../protocol/rules/jobs/platform/distribution.ts'
import { systemPrograms } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import { loadsOf, type ModuleEntry } from '../../../protocol/rules/jobs/platform/module-list.ts'
import type { OfferedPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import {
  loginFiles,
  runGuarded,
  withOwnAccount,
  type Refused,
} from '../../packing/module-guard/guarded-shell.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { Failure } from '../../system/failure.ts'
import { parseSpider, withLoadedParents } from './module-output.ts'

export interface Detected {
  readonly machine: Omit<OfferedPlatform, 'modules'>
  /** The output of `module -t avail`. */
  readonly available: string
  readonly loaded: readonly string[]
  readonly separators: string
  readonly isLmod: boolean
}

export interface Detection {
  readonly signal: AbortSignal
  /** The value of `data.module_maintainers`. */
  readonly maintainers: readonly string[] | undefined
  /** [TRUST-3] Receives the files that were not evaluated. */
  onRefused(refused: readonly Refused[]): void
}

const marker = '\0gridnode\0'
const separate = String.raw`printf '\0gridnode\0'`
/**
 * Tasks also have the daemon's PATH, which a profile may discard. Hidden modules can be loaded, but
 * old versions of Environment Modules have no option that lists them.
 */
const survey = `exec 2>&1
${separate}; getconf GNU_LIBC_VERSION
${separate}; for name in "$@"; do PATH=$PATH:$0 type -P "$name" >/dev/null && echo "$name"; done
case $MODULESHOME in /usr/*) if [ -n "$LMOD_CMD" ]; then echo lmod; else echo modulecmd; fi ;; esac
${separate}; printf %s "$LOADEDMODULES"
${separate}; printf %s "$LMOD_CMD"
${separate}; if [ -n "$LMOD_CMD" ]; then echo "extended_default \${LMOD_EXTENDED_DEFAULT:-yes}"
else module config extended_default; fi
${separate}; if [ -n "$LMOD_CMD" ]; then module -t --show_hidden avail
else module -t avail; module -t avail --all; fi
${separate}`
const outputBytesMax = 256 * 1024 * 1024
const modulefilesMax = 50_000

/** @throws if the login shell does not finish */
export async function detectPlatform(detection: Detection): Promise<Detected> {
  const [libc = '', programs = '', loaded = '', lmod = '', setting = '', available = ''] =
    await sectionsOf(survey, 120_000, detection)
  const [cpus = '', ...releases] = await Promise.all(
    ['/proc/cpuinfo', ...osReleasePaths].map(textOf),
  )
  const flags = /^(?:flags|Features)\s*:(.*)/m.exec(cpus)?.[1]?.split(' ')
  const version = /^glibc (\d+\.\d+)/m.exec(libc)?.[1]
  const release = releases.find((one) => one !== '')
  const isExtended = /^extended_default\s+(1|yes)/m.test(setting)
  const mounted = await readdir('/cvmfs').catch(() => [])
  const cvmfs = repositoriesOf(mounted, await textOf('/etc/cvmfs/default.local'))
  return {
    machine: {
      ...(cvmfs.length > 0 && { cvmfs }),
      ...(version !== undefined && { libc: version }),
      ...(release !== undefined && { distribution: distributionOf(release) }),
      ...(flags && { cpu_features: cpuFeatureNames.filter((name) => flags.includes(name)) }),
      programs: systemPrograms.filter((name) => programs.split('\n').includes(name)),
    },
    available,
    loaded: loaded.split(':'),
    separators: !isExtended ? '' : lmod === '' ? '.' : '.-_+',
    isLmod: lmod !== '',
  }
}

/** The automounter lists only the repositories in use. CVMFS completes a short name with `.cern.ch`. */
export function repositoriesOf(mounted: readonly string[], settings: string): string[] {
  const value =
    [...settings.matchAll(/^\s*CVMFS_REPOSITORIES=["']?([\w., -]*)/gm)].at(-1)?.[1] ?? ''
  const listed = (value.match(/[\w.-]+/g) ?? []).map((one) =>
    one.includes('.') ? one : `${one}.cern.ch`,
  )
  const names = [...new Set([...listed, ...mounted])].filter((name) => repositoryName.test(name))
  return names.slice(0, repositoriesMax).sort(compareBytes)
}

/**
 * Lists the modules of a hierarchical Lmod tree, which `avail` shows only after their parents are
 * loaded. This evaluates every trusted modulefile, and can take minutes. Returns none if the tree is flat.
 */
export async function detectHierarchy(detection: Detection): Promise<ModuleEntry[]> {
  const spider = '"${LMOD_CMD%/*}/spider" -o spider-json "$MODULEPATH"'
  const [json = ''] = await sectionsOf(
    `${separate}; ${spider}; ${separate}`,
    20 * 60_000,
    detection,
  )
  const tree = parseSpider(json).slice(0, modulefilesMax)
  if (!tree.some(({ parents = [] }) => parents.length > 0)) return []
  const direct = new Map<string, string[]>()
  for (const { file } of tree) {
    detection.signal.throwIfAborted()
    if (!direct.has(file)) direct.set(file, loadsOf(await textOf(file)))
  }
  return withLoadedParents(tree, direct)
}

/** Runs a script in a login shell, and returns its output between the markers. */
async function sectionsOf(script: string, timeoutMs: number, detection: Detection) {
  const env = ownEnvironment()
  const { stdout, refused } = await runGuarded(`${loginFiles}\n${script}`, {
    timeoutMs,
    env,
    cwd: '/',
    outputBytesMax,
    signal: detection.signal,
    maintainers: withOwnAccount(detection.maintainers),
    isLogin: true,
    args: [env['PATH'] ?? '', ...systemPrograms],
  })
  detection.onRefused(refused)
  const sections = stdout.split(marker).slice(1, -1)
  if (sections.length === 0) throw new Failure('malformed', 'bash exited while reading the profile')
  return sections
}

function textOf(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '')
}
