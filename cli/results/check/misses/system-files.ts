// [MISS-3] Decides whether a host lacked a program, a library or another file of the home's system.

import { basename, dirname, resolve } from 'node:path'
import {
  refusedDirectory,
  submitCommands,
} from '../../../../protocol/rules/jobs/refused-commands.ts'
import { isInside, systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import { isOwn, resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { isModule } from '../../../submit/share/listing-order.ts'
import { readableEntries } from '../../../submit/share/select-files.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { entriesOf } from '../../../submit/software/file-lookup.ts'
import { installationAbove } from '../../../submit/software/installation-above.ts'
import type { TaskView } from './task-view.ts'

/** These describe one node and its processes, so their links must not be resolved here. */
export const nodeFiles =
  /^\/(proc|sys|dev|boot|(var\/)?run|var\/(cache|lock|log|spool|lib\/dbus))(\/|$)/

const siteSoftware = /^\/(opt|app[sl]?|sw|soft(ware)?|spack|cvmfs|nix|gnu|snap|var)(\/|$)/

/** A host looks for these before the script starts, in order to replace them. */
export const replacedCommands =
  /^(gridnode|module|sbatch|salloc|srun|scontrol|q(re)?sub|qrsh|bsub|blaunch|condor_submit|pbsdsh|pbs_tmrsh|(ap|js)run)$/

const ofEachSite = [
  // Its identity, accounts, network, trust and clock.
  /^\/(etc|var\/lib)\/([\w-]+[-_](release|version)|machine-id|host\w*|passwd|group|nsswitch|resolv|gai|netsvc|sss|krb5|selinux|pki|ssl|crypto-policies|gcrypt|gnutls|system-fips|localtime|timezone|sysconfig)\b/,
  // The setup of its loader and its shells.
  /^\/etc\/(ld\.so|profile|bash|csh|ksh|zsh|zprofile|zlog|inputrc|environment)/,
  // Its scheduler, modules, interconnect and drivers, which a job is meant to take from the host.
  /\/(lib)?(slurm|munge|lmod|modules|modulefiles|openmpi|pmix?|prte|ucx|ibverbs|rdma|nss|nvidia)([^a-z]|$)|\/libcuda\./i,
  // Manuals, translated messages, terminal types, and data that the C library has built in.
  /\/(share\/(man|info|doc|locale[\w-]*)|terminfo|zoneinfo\/(Etc\/)?UTC|gconv-modules\.\w+)(\/|$)/,
]
/** The files that a search path would have found in such a directory are lookups of their own. */
const searchedDirectory =
  /\/(s?bin|lib(32|64|exec)?|include|[\w-]+-linux(-gnu)?|tls|glibc-hwcaps(\/.*)?)$/

/** Returns whether the site's administrators have installed a path that the job was not given. */
export function isSiteSoftware(
  path: string,
  { record, rules, layers }: Pick<TaskView, 'record' | 'rules' | 'layers'>,
): boolean {
  if (isUnder(path, [record.root, ...layers]) || isInside(path, rules.home)) return false
  if (systemDirectories.test(path)) return true
  if (isOwn(statusOf(path))) return false
  const isModule = /\/(modulefiles|modules|lmod)(\/|$)/i.test(path)
  return isModule || siteSoftware.test(path) || installationAbove(path) !== undefined
}

/** Returns whether a missing path of the system, as the task named it, would have served it here. */
export function isLackOfSystem(path: string, { record, openedNames }: TaskView): boolean {
  const status = statusOf(path)
  if (!status || isOfEachSite(path)) return false
  if (!status.isDirectory()) return !openedNames.has(basename(path))
  const isSearched = searchedDirectory.test(path) || record.snapshot?.searched.includes(path)
  return !isSearched && readableEntries(path, 1).length > 0
}

function isOfEachSite(path: string): boolean {
  return ofEachSite.some((pattern) => pattern.test(path))
}

/** Returns whether a missing path is a step of a search for a command that the host rightly provides. */
export function isCommandOfHost(path: string, view: TaskView): boolean {
  const { record, rules, openedNames } = view
  const name = basename(path)
  if (!replacedCommands.test(name) && !openedNames.has(name)) return false
  const directory = resolveLinks(dirname(path)).real
  const isOnOwnPath = record.snapshot?.searched.includes(directory) ?? false
  if (!isOnOwnPath && !/\/(s?bin|shims)$/.test(directory)) return false
  if (replacedCommands.test(name)) return true
  // At its home, the job would have run the user's own version.
  return !isOnOwnPath && !isUnder(directory, [record.root, rules.home])
}

/**
 * [VAR-2] Returns the marker of the command if a missing path shows a request that was not served:
 * a stand-in has refused it, or the task has bypassed the stand-in with a full path or its own PATH.
 */
export function refusalAt(path: string, { pathsOf, openedNames }: TaskView): string | undefined {
  if (isInside(path, refusedDirectory)) return path
  const name = basename(path)
  if (!replacedCommands.test(name) || openedNames.has(name)) return undefined
  // The host only tests for the other commands, and does not look for those that submit.
  const isOfTask = submitCommands.includes(name) || pathsOf('needed').has(resolve(path))
  return isOfTask && statusOf(path)?.isFile() ? `${refusedDirectory}/${name}` : undefined
}

/**
 * A host omits a directory that it lacks from a search path. That matters only if a search for some
 * name would have ended there. Returns that entry.
 */
export function soughtEntry(directory: string, view: TaskView): string | undefined {
  const { record, pathsOf } = view
  const searched = record.snapshot?.searched ?? []
  const module = importableIn(directory, view)
  if (module !== undefined) return module
  // The job's own software, or a module of the host, has provided these.
  const provided = new Set(
    [...pathsOf('opened')].flatMap((one) => (systemDirectories.test(one) ? [] : basename(one))),
  )
  const name = [...pathsOf('missing')]
    .filter((one) => systemDirectories.test(one) || searched.includes(dirname(one)))
    .map((one) => basename(one))
    .filter((one) => !provided.has(one) && !replacedCommands.test(one))
    .filter(
      (one) => statusOf(`${directory}/${one}`)?.isFile() && !isOfEachSite(`${directory}/${one}`),
    )
    .find((one) => searched.find((other) => statusOf(`${other}/${one}`)) === directory)
  return name && `${directory}/${name}`
}

/** Python lists a directory instead of trying a name there, so the record lacks the names that it has sought. */
function importableIn(directory: string, view: TaskView): string | undefined {
  const { record, openedNames } = view
  if (!record.snapshot?.modulePath?.includes(directory) || isSiteSoftware(directory, view))
    return undefined
  if (!openedNames.values().some((name) => name.startsWith('python'))) return undefined
  return entriesOf(directory).find(isModule)
}

/**
 * Returns the program to which a link of the system leads here, if the task has run another through
 * it. Distributions add versions and targets to a program's name, as in `x86_64-linux-gnu-gcc-14`.
 */
export function replacedProgram(path: string, program: string): string | undefined {
  // The host starts every task with its own `sh`, so the record cannot show a use by the job.
  if (!systemDirectories.test(path) || !/\/s?bin\/(?!sh$)[^/]+$/.test(path)) return undefined
  if (replacedCommands.test(basename(path))) return undefined
  const { real } = resolveLinks(path)
  if (real === program || !statusOf(real)?.isFile()) return undefined
  const wordsOf = (one: string): Set<string> => new Set(basename(one).match(/[a-z+]+/gi))
  const [own, other] = [wordsOf(real), wordsOf(program)]
  return other.size > 0 && (other.isSubsetOf(own) || other.isSupersetOf(own)) ? undefined : real
}
