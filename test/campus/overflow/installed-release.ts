// Lets sites of a campus start with a released version, and change between it and this one.

import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../../harness.ts'
import { readableTree } from '../../readable-tree.ts'
import { programOf, type Released } from '../../released/versions.ts'
import type { CampusSite } from '../campus.ts'

const installed = '/opt/installed/gridnode'
const sources = { current: '/opt/gridnode', released: '/opt/installed/release' } as const

/** Returns the `mounts` of the campus. */
export function releaseMounts(ctx: Context, version: Released): Record<string, string> {
  const release = dirname(dirname(programOf(ctx, version)))
  const tree = readableTree(ctx, release)
  return {
    [installed]: tree,
    [sources.released]: tree,
    // The release's relative link to the checkout's packages leads here.
    '/node_modules': readableTree(ctx, realpathSync(join(release, 'node_modules'))),
  }
}

/** Call it in the site's `prepare`. */
export function startWithRelease(site: CampusSite): Promise<string> {
  return site.user('root').run(`ln -sf ${installed}/cli/gridnode /usr/local/bin/`)
}

/** Replaces the files in place, as a package does. It restarts nothing. */
export async function install(site: CampusSite, which: keyof typeof sources): Promise<void> {
  await site.user('root').run(`mount --rbind ${sources[which]} ${installed}`)
}
