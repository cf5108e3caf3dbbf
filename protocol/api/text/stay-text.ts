// Formats the rows of `admin stays`.

import type { StayRow } from '../stays.ts'

export function stayLabel({ reason, subject }: StayRow): string {
  return subject === undefined ? reason : `${reason}: ${subject}`
}

/** Names the user with the largest share, as in `ada 80%, 2 more`. */
export function stayUsers({ users, userCount, coreSeconds }: StayRow): string {
  const [first] = users
  if (!first || userCount === 1) return first?.user ?? ''
  const percent = (100n * BigInt(first.coreSeconds)) / BigInt(Math.max(1, coreSeconds))
  return `${first.user} ${percent}%, ${userCount - 1} more`
}
