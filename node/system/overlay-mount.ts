// Builds the command that mounts an unprivileged overlay, which needs bubblewrap 0.11 and Linux 5.11.

interface Layers {
  readonly lower: string
  readonly upper: string
  /** An empty directory in the file system of `upper`. */
  readonly work: string
}

/** A task's mount is described in a file with the path of its work directory and this suffix. */
export const mountInfoSuffix = '.json'

/** Returns the prefix of a command that starts in `upper`, and sees the merged directory there. */
export function overlayArguments({ lower, upper, work }: Layers): string[] {
  const mount = ['--overlay-src', lower, '--overlay', upper, work, upper]
  return ['bwrap', '--dev-bind', '/', '/', ...mount, '--chdir', upper, '--die-with-parent', '--']
}
