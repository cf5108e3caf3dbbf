// Prints the version or help text of a batch command. Workflow managers query these to detect the
// scheduler.

export type Flavor = 'slurm' | 'posix' | 'torque' | 'grid_engine' | 'lsf'

interface About {
  readonly version: string
  readonly versionFlags: readonly string[]
  readonly helpFlags: readonly string[]
  /** The scheduler whose manual applies. */
  readonly title: string
}

/**
 * Each version ends with `gridnode`, so that `gridnode init` does not take these commands for a
 * real scheduler.
 */
const abouts: Readonly<Record<Flavor, About>> = {
  slurm: {
    version: 'slurm 22.05.0-gridnode',
    versionFlags: ['--version', '-V'],
    helpFlags: ['--help', '--usage'],
    title: 'Slurm 22.05',
  },
  posix: {
    version: 'pbs_version = PBSPro_20.0-gridnode',
    versionFlags: ['--version'],
    helpFlags: ['--help'],
    title: 'OpenPBS',
  },
  torque: {
    version: 'Version: 6.1.3-gridnode',
    versionFlags: ['--version'],
    helpFlags: ['--help'],
    title: 'Torque 6.1',
  },
  grid_engine: {
    version: 'SGE 8.1.9-gridnode',
    versionFlags: [],
    helpFlags: ['-help', '--help'],
    title: 'Grid Engine 8.1.9',
  },
  lsf: {
    version: 'IBM Spectrum LSF Standard 10.1.0.12, in the words of gridnode',
    versionFlags: ['-V'],
    helpFlags: ['-h', '--help'],
    title: 'LSF 10.1',
  },
}

/** Returns the version or help text, or undefined if the arguments request neither. */
export function aboutText(
  flavor: Flavor,
  name: string,
  args: readonly string[],
): string | undefined {
  const [word = '', ...more] = args
  const { version, versionFlags, helpFlags, title } = abouts[flavor]
  if (more.length > 0) return undefined
  if (versionFlags.includes(word)) return `${version}\n`
  if (!helpFlags.includes(word)) return undefined
  return (
    `${version}\nusage: ${name}: see the ${title} manual; this command uses gridnode.\n` +
    "'gridnode help compat' lists the differences.\n"
  )
}
