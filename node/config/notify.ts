// The section `[notify]` of the config: who is told of what happens, and by which programs.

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
  run: key(
    'A program that is given each message, a line of JSON on its standard input. It has 30 ' +
      's. If it does not end with 0, it gets the message again.',
    program(),
    '',
  ),
  mail: key(
    'The program that sends mail, such as "/usr/sbin/sendmail". It gets -i and the address, and ' +
      'the message on its standard input.',
    program(),
    '',
  ),
  from: key(
    'The sender address of mail.',
    fields.textAs('a mail address, or ""', (text) =>
      text === '' || mailAddress.test(text) ? text : undefined,
    ),
    '',
    { otherwise: 'gridnode@ and the first of mail_domains, or else the site name' },
  ),
  mail_domains: key(
    "Owners of jobs get mail only in these domains. Who names no address has the user's name " +
      'in the first.',
    domains,
    [],
  ),
  site: key(
    'Addresses that are told what gridnode health finds, after 5 minutes and when it is over.',
    addresses,
    [],
  ),
  backup_age: key(
    'The health check warns when the last backup is older, or when a site with peers is ' +
      'older and has none. Set "off" if the site is not backed up by gridnode backup.',
    fields.textAs('a time with its unit such as "2d", or "off"', (text) =>
      text === 'off' ? text : parseDurationSeconds(text) || undefined,
    ),
    '2d',
  ),
})
