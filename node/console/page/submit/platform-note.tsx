// Shows what a resubmitted job needs from a site's platform, which is encoded in its requirement.

import {
  platformOf,
  withoutPlatform,
} from '../../../../protocol/rules/jobs/platform/platform-term.ts'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'

export function PlatformNote({
  requirement,
  set,
}: {
  requirement: string
  set: (requirement: string) => void
}): Rendered | null {
  const platform = platformOf(requirement)
  if (!platform) return null
  const { arch, libc, distribution, cpuFeatures, programs, modules, shellModules } = platform
  const needs = [
    ...programs,
    ...[...modules, ...shellModules].map((name) => `module ${name}`),
    arch,
    libc && `glibc ${libc}`,
    distribution,
    ...cpuFeatures,
    ...(platform.nodeSelectors ?? []).map(({ kind, value }) => `${kind} ${value}`),
  ].filter(Boolean)
  return (
    <p class="note">
      Like the earlier job, this one needs a site with {plain(needs.join(', '))}.{' '}
      <button type="button" class="link" onClick={() => set(withoutPlatform(requirement))}>
        Remove this requirement
      </button>
    </p>
  )
}
