// [MISS-3] Decides whether a host lacked a program, a library or another file of the home's system.

import { basename } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { isOwn, statusOf } from '../../submit/local-paths.ts'
import { readableEntries } from '../../submit/share/select-files.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import { installationAbove } from '../../submit/software/installation-above.ts'
import type { TaskView } from './task-view.ts'

/** These describe one node and its processes, so their links must not be resolved here. */
export const nodeFiles = /^\/(proc|sys|dev|boot|(var\/)?run|var\/(cache|lock|log|spool))(\/|$)/

const siteSoftware = /^\/(opt|app[sl]?|sw|soft(ware)?|spack|cvmfs|nix|gnu|snap|var)(\/|$)/

const ofEachSite = [
  // Its identity, accounts, network, trust and clock.
  /^\/(etc|var\/lib)\/([\w-]+[-_](release|version)|machine-id|host\w*|passwd|group|nsswitch|resolv|gai|netsvc|sss|krb5|selinux|pki|ssl|crypto-policies|gcrypt|gnutls|system-fips|localtime|timezone|sysconfig)\b/,
  // The setup of its loader and its shells.
  /^\/etc\/(ld\.so|profile|bash|csh|ksh|zsh|zprofile|zlog|inputrc|environment)/,
  // Its scheduler, modules, interconnect and drivers, which a job is meant to take from the host.
  /\/(lib)?(slurm|munge|lmod|modules|modulefiles|openmpi|pmix?|prte|ucx|ibverbs|rdma|nss|nvidia)([^a-z]|$)|\/libcuda\./i,
  // The commands that a host looks for before the script starts, in order to replace them.
  /\/bin\/(gridnode|module|sbatch|salloc|srun|scontrol|q(re)?sub|qrsh|bsub|blaunch|condor_submit|pbsdsh|pbs_tmrsh|(ap|js)run)$/,
  // Manuals, translated messages, terminal types, and data that the C library has built in.
  /\/(share\/(man|info|doc|locale[\w-]*)|terminfo|zoneinfo\/(Etc\/)?UTC|gconv-modules\.\w+)(\/|$)/,
]
/** The files that a search path would have found in such a directory are lookups of their own. */
const searchedDirectory =
  /\/(s?bin|lib(32|64|exec)?|include|[\w-]+-linux(-gnu)?|tls|glibc-hwcaps(\/.*)?)$/

/** Returns whether the site's administrators have installed a path that the job was not given. */
export function isSiteSoftware(path: string, { record, rules, layers }: TaskView): boolean {
  if (isUnder(path, [record.root, ...layers]) || isInside(path, rules.home)) return false
  if (systemDirectories.test(path)) return true
  if (isOwn(statusOf(path))) return false
  const isModule = /\/(modulefiles|modules|lmod)(\/|$)/i.test(path)
  return isModule || siteSoftware.test(path) || installationAbove(path) !== undefined
}

/** Returns a test of whether a missing path, as the task named it, would have served it here. */
export function systemLacks({ record, pathsOf }: TaskView): (path: string) => boolean {
  const found = new Set([...pathsOf('opened')].flatMap((path) => namesOf(basename(path))))
  return (path) => {
    const status = statusOf(path)
    if (!status || ofEachSite.some((pattern) => pattern.test(path))) return false
    if (!status.isDirectory()) return !found.has(basename(path))
    const isSearched = searchedDirectory.test(path) || record.snapshot?.searched.includes(path)
    return !isSearched && readableEntries(path, 1).length > 0
  }
}

/** The record has resolved links, such as `libz.so.1` to `libz.so.1.3` and `python3` to `python3.12`. */
function namesOf(name: string): string[] {
  const shorter = name.replace(/[.-]?\d+$/, '')
  return shorter === name || name.length > 255 ? [name] : [name, ...namesOf(shorter)]
}
