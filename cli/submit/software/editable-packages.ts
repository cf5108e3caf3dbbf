// Finds the source directories of the Python packages that are installed in editable mode.

import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { attempt } from '../local-paths.ts'
import { entriesOf, exists, textOf } from './file-lookup.ts'

interface EditablePackages {
  /** The files and directories outside `site-packages` from which Python imports. */
  readonly imported: readonly string[]
  /** The directories from which the packages were installed. */
  readonly projects: readonly string[]
}

const finderName = /\/(__editable__.*finder|_[^/]*editable[^/]*)\.py$/

export function editablePackages(sitePackages: string): EditablePackages {
  const imported: string[] = []
  const projects: string[] = []
  for (const entry of entriesOf(sitePackages, /\.(pth|egg-link|dist-info|py)$/)) {
    if (entry.endsWith('.dist-info')) projects.push(...editableProject(entry))
    else if (finderName.test(entry)) imported.push(...quotedPaths(textOf(entry)))
    else if (!entry.endsWith('.py')) {
      const lines = textOf(entry).split('\n')
      // The second line of an egg link is relative to the first.
      for (const line of entry.endsWith('.pth') ? lines : lines.slice(0, 1)) {
        if (/^import\s/.test(line)) imported.push(...addedSiteDirectories(line))
        else if (/^[^#\s]/.test(line)) imported.push(resolve(sitePackages, line.trimEnd()))
      }
    }
  }
  const isElsewhere = (path: string): boolean => !isInside(path, sitePackages) && exists(path)
  return { imported: imported.filter(isElsewhere), projects: projects.filter(isElsewhere) }
}

function addedSiteDirectories(line: string): readonly string[] {
  return line.includes('addsitedir') ? quotedPaths(line) : []
}

/** A finder names a module without its extension. */
function quotedPaths(source: string): readonly string[] {
  return [...source.matchAll(/["'](\/[^"'\n/][^"'\n]*)["']/g)].flatMap(([, path = '']) => [
    resolve(path),
    `${resolve(path)}.py`,
  ])
}

function editableProject(metadata: string): readonly string[] {
  const text = textOf(join(metadata, 'direct_url.json'))
  const url = /"editable":\s*true/.test(text) && /"url":\s*"(file:[^"]*)"/.exec(text)?.[1]
  const path = url && attempt(() => fileURLToPath(url))
  return path ? [resolve(path)] : []
}
