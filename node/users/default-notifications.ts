// Stores a user's default notification events and address. A job's own settings override them.

import { refuse, type Outcome } from '../../protocol/base/outcome.ts'
import {
  everyNoticeKind,
  mailAddresses,
  type NoticeConstraints,
} from '../../protocol/rules/jobs/constraints.ts'
import { mailRuleText, recipientsOf } from '../config/mail-recipients.ts'
import { readPreferences, setPreference } from './preferences.ts'

/**
 * Name of the user preference. Its value is the comma-separated event kinds, a space, and the
 * address.
 */
const name = 'notices'

export function defaultNotifications(directory: string, user: string): NoticeConstraints {
  const [kinds = '', to = ''] = (readPreferences(directory, user)[name] ?? '').split(' ')
  const notify = everyNoticeKind.filter((kind) => kinds.split(',').includes(kind))
  return { ...(notify.length > 0 && { notify }), ...(mailAddresses.test(to) && { notify_to: to }) }
}

/**
 * Stores the user's defaults.
 *
 * @param domains the domains to which the site sends mail
 */
export function setDefaultNotifications(
  directory: string,
  user: string,
  { notify = [], notify_to: to = '' }: NoticeConstraints,
  domains: readonly string[],
): Outcome<void, string> {
  if (recipientsOf({ user, to }, domains).rejected.length > 0) return refuse(mailRuleText(domains))
  return setPreference(directory, user, { name, value: `${notify.join(',')} ${to}`.trimEnd() })
}
