// Shows what a resubmitted job needs from a site's platform.

import type { Platform } from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'

export function PlatformNote({
  platform,
  remove,
}: {
  platform: Platform | undefined
  remove: () => void
}): Rendered | null {
  if (!platform) return null
  const { arch, libc, distribution, programs = [], modules = [] } = platform
  const needs = [
    ...programs,
    ...[...modules, ...(platform.shell_modules ?? [])].map((name) => `module ${name}`),
    arch,
    libc && `glibc ${libc}`,
    distribution,
    ...(platform.cpu_features ?? []),
    ...(platform.node_selectors ?? []).map(({ kind, value }) => `${kind} ${value}`),
  ].filter(Boolean)
  return (
    <p class="note">
      Like the earlier job, this one needs a site with {plain(needs.join(', '))}.{' '}
      <button type="button" class="link" onClick={remove}>
        Remove this requirement
      </button>
    </p>
  )
}
