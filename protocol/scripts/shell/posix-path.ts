// Provides the functions of `node:path` that the scan needs, without a current directory.

export function isAbsolute(path: string): boolean {
  return path.startsWith('/')
}

export function basename(path: string, suffix = ''): string {
  const trimmed = withoutFinalSlashes(path)
  const name = trimmed.slice(trimmed.lastIndexOf('/') + 1)
  return name !== suffix && name.endsWith(suffix)
    ? name.slice(0, name.length - suffix.length)
    : name
}

export function dirname(path: string): string {
  const end = withoutFinalSlashes(path).lastIndexOf('/')
  return end > 0 ? path.slice(0, end) : isAbsolute(path) ? '/' : '.'
}

/** Keeps a final slash. */
export function join(...parts: readonly string[]): string {
  const whole = parts.filter((part) => part !== '').join('/')
  const path = normalized(whole) || '.'
  return whole.endsWith('/') && path !== '/' ? `${path}/` : path
}

/** Resolves `path` against an absolute directory. */
export function resolve(directory: string, path = ''): string {
  return normalized(isAbsolute(path) ? path : `${directory}/${path}`)
}

/** Both paths are absolute. */
export function relative(directory: string, path: string): string {
  const [from, to] = [namesOf(directory), namesOf(path)]
  let shared = 0
  while (shared < from.length && from[shared] === to[shared]) shared++
  return [...from.slice(shared).fill('..'), ...to.slice(shared)].join('/')
}

/** Removes `.`, `..` and redundant slashes. The current directory is ''. */
export function normalized(path: string): string {
  return (isAbsolute(path) ? '/' : '') + namesOf(path).join('/')
}

function namesOf(path: string): string[] {
  const names: string[] = []
  for (const name of path.split('/')) {
    const goesUp = name === '..' && (isAbsolute(path) || (names.at(-1) ?? '..') !== '..')
    if (goesUp) names.pop()
    else if (name !== '' && name !== '.') names.push(name)
  }
  return names
}

function withoutFinalSlashes(path: string): string {
  let end = path.length
  while (path[end - 1] === '/') end--
  return path.slice(0, end)
}
