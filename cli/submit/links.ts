// Decides how a symbolic link among a job's inputs is sent.

import { readlinkSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { linkDestination } from '../../protocol/rules/jobs/file-attributes.ts'
import { isInside, systemDirectories } from '../../protocol/rules/jobs/roots.ts'
import { statusOf } from './local-paths.ts'

export interface FoundLink {
  /**
   * Where the target is: `inside` the uploaded directory, in `system` software, or `outside` both.
   */
  readonly place: 'inside' | 'system' | 'outside'
  readonly kind: 'file' | 'directory' | 'other' | 'missing'
  /** The link's target as it is created at the host. */
  readonly target: string
  /** The resolved path on this machine. */
  readonly real: string
}

/** Paths that are equivalent on every host. /etc is excluded, because it would differ silently. */
const systemSoftware = /^\/(bin|lib|lib32|lib64|libx32|sbin|usr|dev\/null)(\/|$)/

/** @param root the real path of the uploaded directory */
export function readLink(link: string, root: string): FoundLink {
  const content = readlinkSync(link)
  const parent = realpathSync(dirname(link))
  const path = relative(root, join(parent, basename(link)))
  const next = linkDestination({ path, target: content })
  const status = statusOf(link)
  if (!status) {
    const place =
      next !== undefined ? 'inside' : systemSoftware.test(content) ? 'system' : 'outside'
    return { place, kind: 'missing', target: content, real: resolve(parent, content) }
  }
  const real = realpathSync(link)
  const kind = status.isFile() ? 'file' : status.isDirectory() ? 'directory' : 'other'
  if (isInside(real, root)) {
    const target = next === undefined ? relative(parent, real) || '.' : content
    return { place: 'inside', kind, real, target }
  }
  // A target such as /usr/bin/python3 is not resolved, because the host may have another minor
  // version.
  const isPortable = next !== undefined || systemDirectories.test(content)
  const place = systemSoftware.test(real) ? 'system' : 'outside'
  return { place, kind, real, target: isPortable ? content : real }
}
