// Stores a user's default notification events and address. A job's own settings override them.

import { refuse, type Outcome } from '../../protocol/base/outcome.ts'
import {
  everyNoticeKind,
  mailAddresses,
  type NoticeConstraints,
} from '../../protocol/rules/jobs/constraints.ts'
import { mailRuleText, recipientsOf } from '../config/mail-recipients.ts'
import { choicesOf, choose } from './preferences.ts'

/**
 * Name of the user preference. Its value is the comma-separated event kinds, a space, and the
 * address.
 */
const name = 'notices'

export function usualNotices(directory: string, user: string): NoticeConstraints {
  const [kinds = '', to = ''] = (choicesOf(directory, user)[name] ?? '').split(' ')
  const notify = everyNoticeKind.filter((kind) => kinds.split(',').includes(kind))
  return { ...(notify.length > 0 && { notify }), ...(mailAddresses.test(to) && { notify_to: to }) }
}

/**
 * Stores the user's defaults.
 *
 * @param domains the domains to which the site sends mail
 */
export function constraintNotices(
  directory: string,
  user: string,
  { notify = [], notify_to: to = '' }: NoticeConstraints,
  domains: readonly string[],
): Outcome<void, string> {
  if (recipientsOf({ user, to }, domains).rejected.length > 0) return refuse(mailRuleText(domains))
  return choose(directory, user, { name, value: `${notify.join(',')} ${to}`.trimEnd() })
}
