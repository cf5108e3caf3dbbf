// Names the CVMFS repositories that a job uses. A repository has the same content at every site that
// mounts it, so it is required from a host and never sent [PLATFORM-7].

export const repositoriesMax = 256
export const repositoryName = /^\w[\w.-]{0,79}$/

/** Returns undefined for a path outside /cvmfs, and for one whose repository is not known. */
export function repositoryAt(path: string): string | undefined {
  const name = /^\/cvmfs\/([^/]+)/.exec(path)?.[1]
  return name !== undefined && repositoryName.test(name) ? name : undefined
}

/** Returns the repositories whose names a text spells out. */
export function repositoriesIn(text: string): string[] {
  const paths = text.match(/(?<![\w.}/])\/cvmfs\/[\w.-]+(?![\w.$*?{-])/g) ?? []
  return paths.flatMap((path) => repositoryAt(path) ?? [])
}
