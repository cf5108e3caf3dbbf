// [FILE-3] Passes hard links between the daemon and a job account. With `fs.protected_hardlinks`, only a
// file's owner can link it, but any account that can write to two directories can move the link between them.
//
// Invariant: the exchange takes place below a directory that only the daemon can enter. The account
// reaches it as the working directory of one command, so it learns no path into the cache.

import { chmod, link, lstat, mkdir, mkdtemp, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { run } from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { sudoArguments, usesSudo } from '../../scheduler/processes/switch-account.ts'
import { linkFailed } from '../../staging/place.ts'
import { Failure } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'
import type { CachedFile } from './staged-files.ts'

const timeoutMs = 3_600_000
/** Each argument is the name of a directory of links, a colon, and their destination. */
const moveLinks = `umask 027
for pair; do
  mkdir -p -- "\${pair#*:}" &&
    find "\${pair%%:*}" -type f -exec mv -f -t "\${pair#*:}" -- {} + || exit 255
done`

/**
 * Links a file as its owner. `source` may be a descriptor in /proc.
 *
 * @param target in a directory that no job account can reach
 * @throws Failure `no_links`
 */
export async function linkAsOwner(
  { path: source, uid }: Pick<CachedFile, 'path' | 'uid'>,
  target: string,
  signal: AbortSignal,
): Promise<void> {
  await using exchange = await openExchange(dirname(target))
  const switched = usesSudo() && uid !== process.getuid?.() ? sudoArguments(uid) : []
  const command = [...switched, 'sh', '-c', 'exec ln -L /proc/self/fd/0 link']
  await runIn(exchange.path, ['sh', '-c', 'exec "$@" <"$0"', source, ...command], { signal })
  await rename(join(exchange.path, 'link'), target)
}

/**
 * Has an account create these paths, with their directories, as links to cached files.
 *
 * @param scratch a directory that no job account can reach
 * @throws Failure `no_links`
 */
export async function linkAsAccount(
  links: ReadonlyMap<string, CachedFile>,
  { scratch, uid, signal }: { scratch: string; uid: number; signal: AbortSignal },
): Promise<void> {
  if (links.size === 0) return
  await using exchange = await openExchange(scratch)
  const byParent = [...Map.groupBy(links, ([path]) => dirname(path))]
  for (const [at, [, group]] of byParent.entries()) {
    const from = join(exchange.path, String(at))
    await mkdir(from, 0o700)
    await inParallel(group, 4, ([path, file]) =>
      file.uid === process.getuid?.()
        ? link(file.path, join(from, basename(path))).catch(linkFailed)
        : linkAsOwner(file, join(from, basename(path)), signal),
    )
    await chmod(from, 0o777)
  }
  const input = byParent.map(([parent], at) => `${at}:${parent}\0`).join('')
  const command = ['sh', '-c', 'exec xargs -0 sh -c "$0" sh', moveLinks]
  await runIn(exchange.path, [...sudoArguments(uid), ...command], { signal, input })
  // mv(1) copies what it cannot rename.
  await inParallel(links, 8, async ([path, { inode }]) => {
    if (String((await lstat(path, { bigint: true })).ino) !== inode)
      throw new Failure('no_links', 'a hard link cannot be moved to another directory')
  })
}

async function openExchange(parent: string): Promise<{ path: string } & AsyncDisposable> {
  const path = await mkdtemp(join(parent, 'links-'))
  await chmod(path, 0o777)
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) }
}

async function runIn(
  cwd: string,
  argv: readonly string[],
  options: { readonly signal: AbortSignal; readonly input?: string },
): Promise<void> {
  const { code, stderr } = await run(argv, { ...options, cwd, timeoutMs, env: ownEnvironment() })
  if (code !== 0) throw new Failure('no_links', stderr.trim().slice(0, 300))
}
