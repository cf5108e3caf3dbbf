// `gridnode open`: logs a browser in to the site's web console.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LoginResponse } from '../../protocol/api/console.ts'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { auditSecondsMax, signLogin } from '../../protocol/rules/jobs/users/login.ts'
import { durationOption } from '../base/argument-values.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { jsonText } from '../base/output.ts'
import { ledElsewhere } from '../base/remote/leader.ts'
import { freshNonce, openUser } from '../base/user-key.ts'
import { reachConsole, serveHere } from './unpublished-console.ts'

export const open: Command = {
  usage: ['[options] [PAGE]'],
  about:
    "Opens the site's web console, which shows your jobs with their wait reasons, output and " +
    'results, and the capacity of each site. It prints a single-use login link that expires ' +
    'after 5 minutes. On this machine, the console is served to your account only, until you ' +
    'press Ctrl-C. In an SSH session, it prints the port forwarding command to run on your own ' +
    'machine instead.',
  options: {
    admin: {
      kind: 'flag',
      help: 'log in as administrator: site health and all jobs (requires admin.sock)',
    },
    as: {
      kind: 'value',
      value: 'auditor',
      isAdvanced: true,
      help: "like 'gridnode users link NAME --auditor', but the link expires in 5 minutes",
    },
    for: {
      kind: 'value',
      value: 'TIME',
      isAdvanced: true,
      help: 'with --as: duration of access, such as 30d (default: 12h)',
    },
    offline: {
      kind: 'flag',
      help: 'serve only the page that verifies exported ledgers, without the daemon',
    },
  },
  examples: [
    ['gridnode open', 'open the overview of your jobs'],
    ['gridnode open jobs/3db7', 'open one job'],
    ['gridnode open --admin', "open the administrator's view"],
  ],
  notes:
    "A browser session lasts 12 hours or, over HTTPS, as long as the site's console.session_lifetime " +
    "setting allows. An administrator session expires after one hour of inactivity. 'gridnode " +
    "account' lists your browser sessions with your keys, and 'gridnode account keys remove' " +
    'revokes one. To issue a link for another user or for an auditor, see ' +
    "'gridnode users link'.",
  run: runOpen,
}

async function runOpen(context: Context): Promise<number> {
  const { args, terminal, directory, json } = context
  if (args.flag('offline')) return runOffline(context)
  const [page = '', ...more] = args.words
  if (more.length > 0 || !/^[\w/.?=&-]{0,200}$/.test(page)) {
    throw usageFailure('expected at most one page, such as jobs/3db7')
  }
  const code = codeFrom(freshNonce())
  const { url, auditSeconds } = await logIn(context, code, auditDuration(context))
  const hash = `#in=${code}${page === '' ? '' : `&to=${page}`}`
  const print = (text: string): Promise<void> => terminal.out.write(text)
  const subject =
    auditSeconds === undefined
      ? 'The link'
      : `Auditor access lasts ${formatDuration(auditSeconds)}. The link`
  if (url !== '') {
    await print(
      json
        ? jsonText({ link: url + hash })
        : `${url}${hash}\n${subject} can be used once and expires in 5 minutes.\n`,
    )
    return exitCodes.done
  }
  const { remote } = context.client()
  const socket = join(directory, 'console.sock')
  const elsewhere = remote && (await ledElsewhere(directory))
  if (elsewhere) throw elsewhere
  if (remote && !existsSync(socket)) {
    throw failure(
      'local_only',
      `${remote.site} does not publish its web console; run gridnode open on its own machine, ` +
        'or ask its administrator to set url in [console]',
    )
  }
  // An auditor opens the link in their own browser.
  const isOwn = auditSeconds === undefined
  const about = `${subject} can be used once and expires in 5 minutes.`
  await reachConsole(context, socket, { hash, about, isOwn })
  return exitCodes.done
}

/** Serves the ledger verification page from this installation, without the daemon. */
async function runOffline(context: Context): Promise<number> {
  if (context.args.words.length > 0 || context.args.flag('admin') || auditDuration(context)) {
    throw usageFailure('--offline takes no other arguments; select the ledgers on the page')
  }
  const directory = mkdtempSync(join(tmpdir(), 'gridnode-'))
  const { openOffline } = await import('../../node/console/offline.ts')
  const page = await openOffline(directory)
  try {
    const about = 'Drop exported ledgers onto the page. Press Ctrl-C to stop.\n'
    await serveHere(context, page.socketPath, { hash: '', about, opens: true })
  } finally {
    await page.stop()
    rmSync(directory, { recursive: true, force: true })
  }
  return exitCodes.done
}

/**
 * Returns the duration of an auditor's access in seconds, or undefined if the link is for the user.
 */
function auditDuration({ args }: Context): number | undefined {
  const [role, time] = [args.value('as'), args.value('for')]
  if (role === undefined && time === undefined) return undefined
  if (role !== 'auditor' || args.flag('admin')) {
    throw usageFailure('expected --as auditor, optionally with --for TIME (default: 12h)')
  }
  return durationOption(args, 'for', auditSecondsMax) ?? 12 * 3_600
}

async function logIn(
  context: Context,
  code: string,
  audit: number | undefined,
): Promise<LoginResponse> {
  const { terminal, args } = context
  const { name: user, signer } = openUser(terminal)
  const { site } = await context.client().call('GET /v1/info')
  return context.client().call('POST /v1/logins', {
    body: signLogin(
      {
        user,
        key: toHex(signer.key.publicKey),
        site: site as SiteName,
        code: sha256Hex(code),
        admin: args.flag('admin') ? 1 : 0,
        at: terminal.nowEpochMs(),
        ...(audit !== undefined && { audit_s: audit }),
      },
      signer,
    ),
  })
}

/** Encodes 80 bits as 16 characters of an alphabet without ambiguous letters. */
function codeFrom(hex: string): string {
  const alphabet = '0123456789ABCDEFGHJKMNPQRSTVWXYZ'
  let rest = BigInt(`0x${hex.slice(0, 20)}`)
  let code = ''
  for (let i = 0; i < 16; i++) {
    code += alphabet[Number(rest & 31n)]
    rest >>= 5n
    if (i % 4 === 3 && i < 15) code += '-'
  }
  return code
}
