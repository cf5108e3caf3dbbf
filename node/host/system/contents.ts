// [SYSTEM-2] Decides which files of a compute node the system layer has. Pure.

import { basename } from 'node:path'
import type { OmissionReason } from '../../../protocol/api/system-layer.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { packageDirectories } from '../../packing/private-files.ts'
import { restricted } from '../../packing/propose-export.ts'
import { mergedNames } from '../../scheduler/system-entry.ts'
import { driverLibraries } from './entry-program.ts'

export interface SystemRules {
  readonly noExport: readonly string[]
  /** The value of `data.licensed_modules`, and the real paths of their installations. */
  readonly licensed: readonly string[]
  readonly licensedPaths: readonly string[]
}

const settings = `ld.so.cache ld.so.conf ld.so.conf.d alternatives
  profile profile.d bashrc bash.bashrc bash_completion bash_completion.d csh csh.* kshrc zsh zsh???
  zshrc zprofile zlogin shells inputrc terminfo DIR_COLORS* GREP_COLORS debuginfod
  lmod lmodrc.lua modulefiles modulerc environment-modules scl
  localtime timezone locale.* *-release debian_version
  R python* perl java* .java jvm* julia octave* matplotlibrc texmf gnuplot* ghostscript ImageMagick*
  openmpi* mpich* pmix* prte* ucx libibverbs.d libnl* fonts papersize xml magic mime.types
  protocols services rpc gitconfig wgetrc crypto-policies gnutls gcrypt ssl pki default`.split(
  /\s+/,
)

/** Shell patterns, relative to the root directory. */
export const packedPatterns = ['usr', ...mergedNames, ...settings.map((name) => `etc/${name}`)]
const packed = new RegExp(
  `^/(${packedPatterns.join('|').replaceAll('.', '\\.').replaceAll('?', '.').replaceAll('*', '[^/]*')})(/|$)`,
)

/** Of these directories, only a part is public. */
const partlyPacked = ['/etc/ssl', '/etc/pki', '/etc/default']
const publicParts = `ssl/certs ssl/cert.pem ssl/ca-bundle.pem ssl/openssl.cnf pki/ca-trust pki/java
  pki/tls/certs pki/tls/cert.pem pki/tls/openssl.cnf pki/tls/openssl.d default/locale`
  .split(/\s+/)
  .map((name) => `/etc/${name}`)

export const kernelPaths = ['/lib', '/usr/lib']
  .flatMap((top) => [`${top}/modules`, `${top}/firmware`])
  .concat('/usr/src')
const schedulerCommands = new RegExp(
  '/s?bin/(s(acct|acctmgr|alloc|attach|batch|bcast|cancel|control|crontab|crun|diag|info|prio|queue|' +
    'report|run|share|stat|trigger|view)|slurm\\w*d|(un|re)?munged?|q(sub|stat|del|alter|hold|rls|r?sh|' +
    'login|conf|mgr|mod|host)|pbs(dsh|nodes|_\\w+)|b(sub|jobs|kill|queues|launch)|condor_\\w+)$',
)

/** `licenseOf` is too slow for every file. */
const restrictedStart = new RegExp(`/\\.?(${restricted.join('|')})`, 'i')

/** Returns whether the allow list has this absolute path. */
export function isAllowed(path: string): boolean {
  if (!packed.test(path) || /\/\.{0,2}(\/|$)/.test(path)) return false
  return (
    !partlyPacked.some((top) => isInside(path, top)) ||
    publicParts.some((part) => isInside(path, part) || isInside(part, path))
  )
}

export function isModulefile(path: string): boolean {
  return /\/(modulefiles|lmod\/modules|modules\/all)\//i.test(path)
}

/** Returns why the path is left out, whatever its content. */
export function omissionOf(path: string, rules: SystemRules): OmissionReason | undefined {
  // A CUDA toolkit has stubs of these libraries for the linker.
  const isDriver = driverLibraries.test(basename(path)) && !path.includes('/stubs/')
  if (isDriver || /\/s?bin\/nvidia-[^/]*$/.test(path) || kernelPaths.includes(path)) return 'driver'
  return schedulerCommands.test(path) ? 'scheduler' : settingCovering(path, rules)
}

export function settingCovering(path: string, rules: SystemRules) {
  if (rules.noExport.some((one) => isInside(path, one))) return 'no_export'
  const named = productNames(path)
  const isLicensed =
    rules.licensedPaths.some((one) => isInside(path, one)) ||
    (named.length > '/usr'.length && licenseOf(named, rules.licensed) !== undefined)
  return isLicensed ? 'licensed' : undefined
}

/** Returns whether the path is named after well-known licensed software. */
export function looksLicensed(path: string): boolean {
  const named = productNames(path)
  return restrictedStart.test(named) && !!licenseOf(named, restricted)
}

/** Returns the part of a path that can name a product. Elsewhere, gaussian.py belongs to other software. */
function productNames(path: string): string {
  if (isModulefile(path)) return path
  if (!path.startsWith('/usr/')) return ''
  const inner = path.search(packageDirectories)
  const local = /^\/usr\/local(\/[^/]+){1,2}/.exec(path)?.[0].length ?? 0
  return path.slice(0, Math.max(local, inner < 0 ? path.length : inner))
}

/** Returns the path that a file has if /bin, /sbin and /lib* are links into /usr. */
export function mergedPath(path: string): string {
  return path.replace(/^\/(s?bin|lib(x?32|64)?)(\/|$)/, '/usr$&')
}
