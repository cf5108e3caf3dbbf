// Lets sites of a campus start with the latest release, and upgrade to this version.

import { dirname } from 'node:path'
import type { Context } from '../../harness.ts'
import { readableTree } from '../../readable-tree.ts'
import { releaseProgram } from '../../released/release.ts'
import type { CampusSite } from '../campus.ts'

const installed = '/opt/installed/gridnode'

/** Returns the `mounts` of the campus. */
export function releaseMounts(ctx: Context): Record<string, string> {
  return { [installed]: readableTree(ctx, dirname(dirname(releaseProgram(ctx)))) }
}

/** Call it in the site's `prepare`. */
export function startWithRelease(site: CampusSite): Promise<string> {
  return site.user('root').run(`ln -sf ${installed}/cli/gridnode /usr/local/bin/`)
}

/** Replaces the files in place, as a package does. It restarts nothing. */
export async function installCurrent(site: CampusSite): Promise<void> {
  await site.user('root').run(`mount --rbind /opt/gridnode ${installed}`)
}
