// Decides how a symbolic link among a job's inputs is sent.

import { readlinkSync, realpathSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { linkDestination } from '../../protocol/rules/jobs/file-attributes.ts'
import { isInside, statusOf, systemDirectories } from './path-warnings.ts'

export interface FoundLink {
  /** `inside` the directory that is sent, software of the `system`, or `outside` of both. */
  readonly place: 'inside' | 'system' | 'outside'
  readonly kind: 'file' | 'directory' | 'other' | 'missing'
  /** The content of the link at the host. */
  readonly target: string
  /** Where it leads here. */
  readonly real: string
}

/** What every host has in the same place. Its /etc would be silently different. */
const systemSoftware = /^\/(bin|lib|lib32|lib64|libx32|sbin|usr|dev\/null)(\/|$)/

/** @param root the directory that is sent, without links in its path */
export function readLink(link: string, root: string): FoundLink {
  const content = readlinkSync(link)
  const parent = realpathSync(dirname(link))
  const path = relative(root, join(parent, basename(link)))
  const next = linkDestination({ path, target: content })
  const status = statusOf(link)
  if (!status) {
    const place =
      next !== undefined ? 'inside' : systemSoftware.test(content) ? 'system' : 'outside'
    return { place, kind: 'missing', target: content, real: content }
  }
  const real = realpathSync(link)
  const kind = status.isFile() ? 'file' : status.isDirectory() ? 'directory' : 'other'
  if (isInside(real, root)) {
    const target = next === undefined ? relative(parent, real) || '.' : content
    return { place: 'inside', kind, real, target }
  }
  // /usr/bin/python3 is kept as it is, because the host may have another minor version.
  const isPortable = next !== undefined || systemDirectories.test(content)
  const place = systemSoftware.test(real) ? 'system' : 'outside'
  return { place, kind, real, target: isPortable ? content : real }
}
