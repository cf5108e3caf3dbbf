// The `[notify]` section of the config: the recipients of notifications, and the programs that
// deliver them.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { parseDurationSeconds } from '../../protocol/base/units.ts'
import { mailAddress } from '../../protocol/rules/jobs/constraints.ts'
import * as fields from './fields.ts'
import { key } from './fields.ts'

const program = (): fields.Field<string> =>
  fields.text('the absolute path of a program, or ""', /^(\/[^\u0000]{1,4000})?$/)

const domains = fields.lines('domains', (text) =>
  /^[a-z0-9][a-z0-9.-]{0,188}$/.test(text)
    ? ok(text)
    : refuse({ detail: `expected a domain such as uni.example, got "${text}"` }),
)

const addresses = fields.lines('mail addresses', (text) =>
  mailAddress.test(text) ? ok(text) : refuse({ detail: `expected a mail address, got "${text}"` }),
)

export const notifySchema = v.object({
  program: key(
    'Program to run for each notification, which it receives as one line of JSON on standard ' +
      'input. The timeout is 30 seconds. If it exits with a non-zero status, delivery is retried.',
    program(),
    '',
    { example: '"/usr/local/libexec/gridnode-notify"' },
  ),
  mail: key(
    'Program used to send mail, such as "/usr/sbin/sendmail". It is called with -i and the ' +
      "recipient's address, and receives the message on standard input.",
    program(),
    '',
  ),
  from: key(
    'Sender address of outgoing mail.',
    fields.textAs('a mail address, or ""', (text) =>
      text === '' || mailAddress.test(text) ? text : undefined,
    ),
    '',
    { otherwise: 'gridnode@ followed by the first of mail_domains, or else by the site name' },
  ),
  mail_domains: key(
    'Domains in which job owners may receive mail. If a job specifies no address, mail is sent ' +
      'to the user name at the first domain.',
    domains,
    [],
  ),
  admin_addresses: key(
    "Addresses to notify of problems found by 'gridnode health', once a problem has lasted 5 " +
      'minutes and again when it is resolved.',
    addresses,
    [],
  ),
  backup_age: key(
    'Maximum age of the last backup before the health check warns. It also warns if a site ' +
      'with peers is older than this and has no backup. Set to "off" if the site is not backed ' +
      "up with 'gridnode admin backup'.",
    fields.textAs('a duration with a unit, such as "2d", or "off"', (text) =>
      text === 'off' ? text : parseDurationSeconds(text) || undefined,
    ),
    '2d',
  ),
})
