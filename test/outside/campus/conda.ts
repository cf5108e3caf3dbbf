// Installs packages from conda-forge for an account of the campus. The sites have no network, so
// micromamba builds the prefix outside, with the paths that it will have at the site.

import { join } from 'node:path'
import type { Account } from '../../campus/machine.ts'
import { run } from '../../e2e/command.ts'
import { assert, type Context } from '../../harness.ts'
import { programPath } from '../../real/data/service.ts'

/** With Python, this is an environment of about 450 MiB. */
export const sciencePackages = ['python=3.12', 'numpy', 'scikit-learn']

/** Skips the test without micromamba. `usedAt` is the path that the files refer to. */
export async function createPrefix(
  ctx: Context,
  { path, usedAt = path }: { readonly path: string; readonly usedAt?: string },
  packages: readonly string[],
): Promise<void> {
  const options = ['-qy', '-c', 'conda-forge', '-p', path, '--relocate-prefix', usedAt]
  await succeed(programPath(ctx, 'micromamba'), ['create', ...options, ...packages])
}

/** @param prefix an absolute path at the site */
export async function installPrefix(
  ctx: Context,
  account: Account,
  prefix: string,
  packages: readonly string[],
): Promise<void> {
  const path = join(ctx.tmp(), 'prefix')
  await createPrefix(ctx, { path, usedAt: prefix }, packages)
  await account.run(`mkdir -p ${prefix}`)
  await copyInto(account, path, prefix)
}

/** Copies the content of an outside directory into an existing directory of the account. */
export async function copyInto(account: Account, source: string, target: string): Promise<void> {
  const script = 'tar -C "$0" -cf - . | "$@"'
  await succeed('sh', ['-c', script, source, ...account.prefix, 'tar', '-C', target, '-xf', '-'])
}

async function succeed(program: string, args: readonly string[]): Promise<void> {
  const { code, out, err } = await run(program, args)
  assert.equal(code, 0, out + err)
}
