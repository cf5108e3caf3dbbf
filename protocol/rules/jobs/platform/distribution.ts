// Identifies the Linux distribution of a machine from its os-release(5).

/** The first of these files that exists applies. */
export const osReleasePaths = ['/etc/os-release', '/usr/lib/os-release'] as const

/** These rebuild the packages of RHEL, so programs of one run on all. */
const rhelRebuilds = /^(centos|rocky|almalinux|ol|scientific|springdale|eurolinux|navy|virtuozzo)$/

/** Returns the ID and the major version, such as `rhel-8`. Ubuntu's releases need both numbers. */
export function distributionOf(osRelease: string): string {
  const value = (name: string): string | undefined =>
    new RegExp(`^${name}=["']?([\\w.-]{1,32})`, 'm').exec(osRelease)?.[1]
  const id = (value('ID') ?? 'linux').replace(rhelRebuilds, 'rhel')
  const version = value('VERSION_ID')
  if (version === undefined) return id
  return `${id}-${id === 'ubuntu' ? version : version.split('.', 1)[0]}`
}
