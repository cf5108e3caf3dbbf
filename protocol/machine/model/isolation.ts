// Decides whether a host refuses jobs because their tasks would run under the daemon's account
// without a sandbox, where they could read the site's keys.

import type { Turn } from './turn.ts'

/**
 * [ACCOUNT-1] Returns undefined if tasks are isolated, or if the configuration permits shared
 * accounts.
 */
export function whyUnisolated(
  { self: { accounts }, view }: Pick<Turn, 'self' | 'view'>,
  job: 'own' | 'guest',
): string | undefined {
  const allowed = accounts?.unisolated ?? 'all'
  if (allowed === 'all' || (allowed === 'own' && job === 'own')) return undefined
  if (accounts && accounts.map.length > 0) return undefined
  const attributes = view.get('capacity', 'own')?.more?.attributes ?? []
  if (attributes.some(({ name, value }) => name === 'sandbox' && value !== 'none')) return undefined
  return (
    `the site accepts no ${job === 'own' ? '' : 'guest '}jobs: it has neither job accounts nor ` +
    'a sandbox, and accounts.shared is false'
  )
}
