// [ISOLATE-1] Decides which files of the host a sandbox shows: the system's software, and the paths that the
// administrator has added. Any other directory at the top level is empty.

import { existsSync, lstatSync, readdirSync, realpathSync } from 'node:fs'
import { join, relative } from 'node:path'
import { isInside, systemDirectoryNames } from '../../../protocol/rules/jobs/roots.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, ignoreAbsent } from '../../system/failure.ts'
import { resolved } from './mount-aliases.ts'

export interface ViewOptions {
  /** Directories to hide even inside a visible one, such as the daemon's data directory. */
  readonly hide: readonly string[]
  /** Paths that tasks can read besides the system's software, and devices that they can use. */
  readonly show: readonly string[]
  /** Additional directories and files to hide, which may change while the daemon runs. */
  readonly hideNow?: () => readonly string[]
}

/** The operating system, and the common installation roots of software. /run has the sockets. */
const softwareNames = [
  ...systemDirectoryNames.filter((name) => name !== 'run'),
  ...'opt app apps appl sw soft software spack cvmfs nix gnu snap'.split(' '),
]

/** What programs read elsewhere: user lookups, font and TeX caches, package databases. */
const systemState = [
  'lib/sss/pipes/nss',
  'lib/sss/mc',
  'lib/alternatives',
  'lib/dpkg',
  'lib/rpm',
  'lib/texmf',
  'lib/ghc',
  'lib/gems',
  'lib/ca-certificates',
  'cache/fontconfig',
].map((path) => `/var/${path}`)

const scanAgeMsMax = 10_000
let scan: { readonly paths: readonly string[]; readonly atMs: number } | undefined

export function hostView(
  options: ViewOptions,
  { image, guest, account }: Partial<Record<'image' | 'guest' | 'account', object | undefined>>,
) {
  const own = daemonPaths(options)
  const all = [...new Set([...outsideSoftware(), ...own])]
  // Directories below /tmp or another hidden directory are hidden along with it.
  const hidden = all.filter(
    (path) => !['/tmp', ...all].some((other) => other !== path && isInside(path, other)),
  )
  // A task in an image sees nothing else. Mounts that the wrappers do not need only slow its start.
  const given = image
    ? options.show.filter((path) => !isInside(path, '/dev'))
    : [...systemState, ...options.show]
  // A link that the sandbox shows must lead to the file. resolv.conf is often one into /run.
  const shown = [...given, '/etc/resolv.conf']
    .filter((path) => existsSync(path))
    .map((source) => ({ source, path: resolved(source, ['/tmp', ...hidden]) }))
    .filter(({ path }) => path !== '/etc/resolv.conf')
  // A shown path may contain the data directory or a backup, under any name.
  const real = realPathsOf(own)
  const covered = shown.flatMap(({ source, path }) => {
    const outer = realpathSync(source)
    return real.flatMap((one) =>
      one !== outer && isInside(one, outer) ? join(path, relative(outer, one)) : [],
    )
  })
  const withheld = (guest && !account ? privateSettings() : []).filter(
    (path) => existsSync(path) && ![...own, ...given].some((one) => isInside(path, one)),
  )
  return { top: otherEntries(), hidden, shown, covered, withheld }
}

/** Returns whether a running task would see a file that is created at this path. */
export function isShown(options: ViewOptions, path: string): boolean {
  const { hidden, shown } = hostView(options, {})
  const real = resolved(path, [])
  const isIn = (directory: string): boolean => isInside(real, resolved(directory, []))
  // A sandbox has its own /dev.
  const isSoftware = softwareNames.some((name) => name !== 'dev' && isInside(real, `/${name}`))
  // A configured path that does not exist yet is shown once the file has created it.
  const sources = [...shown.map(({ source }) => source), ...options.show]
  return (isSoftware && !hidden.some(isIn)) || sources.some(isIn)
}

export function daemonPaths({ hide, hideNow }: ViewOptions): string[] {
  return [...hide, ...(hideNow?.() ?? [])].filter((path) => existsSync(path))
}

/** Omits a path that has just been deleted, as old backups are. */
export function realPathsOf(paths: readonly string[]): string[] {
  return paths.flatMap((path) => {
    try {
      return realpathSync(path)
    } catch (error) {
      return ignoreAbsent(error) ?? []
    }
  })
}

/** /home may be a link into /usr. */
export function outsideSoftware(): string[] {
  return [...new Set([...otherEntries().directories, '/home'])].filter((path) => existsSync(path))
}

/** Returns the entries at the top level that are not shown. A link reveals nothing by itself. */
function otherEntries(): { readonly directories: string[]; readonly files: string[] } {
  const others = readdirSync('/', { withFileTypes: true }).filter(
    (entry) => !entry.isSymbolicLink() && entry.name !== 'tmp',
  )
  const directories = others.filter((one) => one.isDirectory() && !softwareNames.includes(one.name))
  return {
    directories: directories.map(({ name }) => `/${name}`),
    files: others.filter((one) => !one.isDirectory()).map(({ name }) => `/${name}`),
  }
}

/**
 * Returns the entries of /etc that the daemon's account can read and other users cannot, such as
 * the password hashes for root. A task without a job account has the same user ID.
 */
function privateSettings(): readonly string[] {
  const atMs = clock.monotonicMs()
  if (!scan || atMs - scan.atMs > scanAgeMsMax) scan = { paths: privateBelow('/etc'), atMs }
  return scan.paths
}

function privateBelow(path: string): string[] {
  try {
    const status = lstatSync(path)
    const isDirectory = status.isDirectory()
    if (status.mode & (isDirectory ? 0o001 : 0o004)) {
      return isDirectory ? readdirSync(path).flatMap((name) => privateBelow(join(path, name))) : []
    }
    const isOwn = status.uid === process.getuid?.() || process.getgroups?.().includes(status.gid)
    return isOwn ? [path] : []
  } catch (error) {
    // The entry has been removed, or the daemon cannot list it either. Any other error could hide a secret.
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(codeOf(error))) return []
    throw error
  }
}
