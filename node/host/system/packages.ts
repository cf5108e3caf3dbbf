// [SYSTEM-9] Reads what dpkg and RPM know about a node's files, from the list that probe/pack.sh writes,
// and decides which packages are the distribution's.

import { ancestorsOf } from '../../../protocol/rules/jobs/roots.ts'
import { mergedPath } from './contents.ts'

export interface Package {
  readonly name: string
  /** RPM's vendor, or dpkg's maintainer. */
  readonly vendor: string
  /** It is not the distribution's. */
  readonly isForeign: boolean
}

export interface Packages {
  readonly all: readonly Package[]
  /** By merged path, which includes the directories above a package's files. */
  readonly owners: ReadonlyMap<string, Package>
  /** By the digest of a file as it was installed. */
  readonly contents: ReadonlyMap<string, Package>
  /** The hash functions of these digests. There is at least one. */
  readonly algorithms: readonly string[]
  /** The number of names of each file that has several. */
  readonly linkCounts: ReadonlyMap<string, number>
}

interface Listed extends Pick<Package, 'name' | 'vendor'> {
  readonly format: 'deb' | 'rpm'
  readonly needs: readonly string[]
  readonly paths: string[]
  readonly digests: string[]
}

const algorithmsByLength = new Map([
  [32, 'md5'],
  [40, 'sha1'],
  [56, 'sha224'],
  [64, 'sha256'],
  [96, 'sha384'],
  [128, 'sha512'],
])
/** Debian's team for sysvinit-utils, which is essential, has its list elsewhere. */
const distributionAddress =
  /[@.](debian\.(org|net)|ubuntu\.com|canonical\.com)>|<debian-init-diversity@/
const releasePaths = ['/etc/os-release', '/usr/lib/os-release']
const basePrograms = ['/usr/bin/bash', '/usr/bin/ls', '/usr/bin/rpm']

/** @param isApproved such a package is preferred if several have a path or a content */
export async function readPackages(
  lines: AsyncIterable<readonly string[]>,
  isApproved: (one: Package) => boolean,
): Promise<Packages> {
  const [listed, maintainers] = [new Map<string, Listed>(), new Set<string>()]
  const linkCounts = new Map<string, number>()
  let current: Listed | undefined
  for await (const batch of lines) {
    for (const line of batch) {
      if (line.startsWith(' /')) current?.paths.push(mergedPath(line.slice(1)))
      else if (line.startsWith('=')) current?.digests.push(line.slice(1))
      else {
        const [key, name = '', vendor = '', needs = ''] = line.split('\t')
        if (key === 'maintainer') maintainers.add(name)
        else if (key === 'links') linkCounts.set(name, Number(line.slice(line.lastIndexOf('\t'))))
        else if (key === 'digests') current = listed.get(`deb ${name}`)
        else if (key === 'deb' || key === 'rpm') {
          // Several versions or architectures of a package can be installed.
          const id = key === 'deb' ? `deb ${name}` : `rpm ${name} ${vendor}`
          const first = needs.split(',').map((one) => /[\w.+-]+/.exec(one)?.[0] ?? '')
          current = listed.get(id) ?? {
            format: key,
            name,
            vendor,
            needs: first,
            paths: [],
            digests: [],
          }
          listed.set(id, current)
        }
      }
    }
  }
  const own = ofDistribution(listed, maintainers)
  const all = Array.from(listed.values(), (one) => ({
    one,
    found: { name: one.name, vendor: one.vendor, isForeign: !own.has(one) },
  })).toSorted((a, b) => rank(a.found) - rank(b.found))
  function rank(one: Package): number {
    return one.isForeign ? (isApproved(one) ? 1 : 2) : 0
  }
  const [owners, contents] = [new Map<string, Package>(), new Map<string, Package>()]
  const algorithms = new Set<string>()
  for (const { one, found } of all) {
    for (const path of one.paths) {
      for (const above of [path, ...ancestorsOf(path).toReversed()]) {
        if (owners.has(above)) break
        owners.set(above, found)
      }
    }
    for (const digest of one.digests) {
      const algorithm = algorithmsByLength.get(digest.length)
      if (algorithm === undefined || contents.has(digest)) continue
      algorithms.add(algorithm)
      contents.set(digest, found)
    }
  }
  if (algorithms.size === 0) algorithms.add('sha256')
  const packages = all.map(({ found }) => found)
  return { all: packages, owners, contents, algorithms: [...algorithms].toSorted(), linkCounts }
}

/** @param maintainers those in APT's lists of the distribution, which images of nodes often lack */
function ofDistribution(listed: ReadonlyMap<string, Listed>, maintainers: ReadonlySet<string>) {
  const all = [...listed.values()]
  const vendorsOf = (files: readonly string[]): string[] =>
    all
      .filter(({ format, paths }) => format === 'rpm' && files.some((one) => paths.includes(one)))
      .map(({ vendor }) => vendor)
  // A site may have rebuilt one of the programs.
  const base = vendorsOf(basePrograms)
  const usual = base.filter((one) => 2 * base.filter((other) => other === one).length > base.length)
  const vendors = new Set(
    [...vendorsOf(releasePaths), ...usual].filter((one) => one && one !== '(none)'),
  )
  const own = new Set(
    all.filter(({ format, vendor }) =>
      format === 'rpm'
        ? vendors.has(vendor)
        : maintainers.has(vendor) || distributionAddress.test(vendor),
    ),
  )
  if (maintainers.size > 0) return own
  // Many maintainers have private addresses, but a distribution needs only its own packages.
  for (const { needs } of own) {
    for (const name of needs) {
      const needed = listed.get(`deb ${name}`)
      if (needed) own.add(needed)
    }
  }
  return own
}
