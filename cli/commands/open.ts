// `gridnode open`: logs a browser in to the web console of the site.

import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LoginResponse } from '../../node/http/api/console.ts'
import type { NodeInfo } from '../../node/http/api/jobs.ts'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { formatDuration, parseDurationSeconds } from '../../protocol/base/units.ts'
import { auditSecondsMax, signLogin } from '../../protocol/rules/jobs/users/login.ts'
import { openBridge } from '../base/bridge.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { openBrowser } from '../base/open-browser.ts'
import { jsonText } from '../base/output.ts'
import { freshNonce, openUser } from '../base/user-key.ts'

export const open: Command = {
  usage: ['[options] [PAGE]'],
  about:
    'Opens the web console of the site: your jobs, why they wait, what they write, their results, ' +
    'and what the sites have. It prints a link that logs one browser in, once and within 5 ' +
    'minutes. On this machine the console can be reached until Ctrl-C, by your own account ' +
    'alone. In a session of ssh it prints what to type at home instead.',
  options: {
    admin: {
      kind: 'flag',
      help: 'show the whole site: its health, and the jobs of all (needs admin.sock)',
    },
    as: {
      kind: 'value',
      value: 'auditor',
      help: 'let somebody else look at the books of the site, and at no jobs (needs admin.sock)',
    },
    for: { kind: 'value', value: 'TIME', help: 'with --as: how long, such as 30d; default: 12h' },
    offline: {
      kind: 'flag',
      help: 'only the page that checks exported ledgers, without a node',
    },
  },
  examples: [
    ['gridnode open', 'look at your jobs'],
    ['gridnode open jobs/3db7', 'look at one of them'],
    ['gridnode open --admin', 'is anything wrong here?'],
    ['gridnode open --as auditor --for 30d', 'a link for an auditor'],
  ],
  notes:
    'A browser stays logged in for 12 hours, or over https as long as console.stay of the ' +
    "site says; an administrator for an hour without use. 'gridnode account' lists your " +
    "browsers among your keys, and 'gridnode account keys remove' ends one.",
  run: runOpen,
}

const [portMin, portMax] = [20_000, 32_000]

async function runOpen(context: Context): Promise<number> {
  const { args, terminal, directory, json } = context
  if (args.flag('offline')) return runOffline(context)
  const [page = '', ...more] = args.words
  if (more.length > 0 || !/^[\w/.?=&-]{0,200}$/.test(page)) {
    throw usageFailure('expected at most one page, such as jobs/3db7')
  }
  const chance = freshNonce()
  const code = codeFrom(chance)
  const { url, auditSeconds } = await logIn(context, code, auditFor(context))
  const hash = `#in=${code}${page === '' ? '' : `&to=${page}`}`
  const say = (text: string): Promise<void> => terminal.out.write(text)
  const whose =
    auditSeconds === undefined
      ? 'The link logs'
      : `For an auditor, who may look for ${formatDuration(auditSeconds)}: the link logs`
  const reach =
    auditSeconds === undefined || url !== ''
      ? ''
      : 'Your own account alone reaches this address. For an auditor elsewhere a web server brings ' +
        'the console\nto an address of its own, which the key url of [console] names: ' +
        'docs/deploy/README.md.\n'
  if (url !== '') {
    await say(
      json
        ? jsonText({ link: url + hash })
        : `${url}${hash}\n${whose} one browser in, once and within 5 minutes.\n`,
    )
    return exitCodes.done
  }
  const socket = join(directory, 'console.sock')
  if (terminal.env['SSH_CONNECTION']) {
    const port = portMin + (Number.parseInt(chance.slice(-6), 16) % (portMax - portMin))
    const forward = `ssh -N -L ${port}:${shellWord(socket)} ${userAtHost(terminal.env)}`
    const link = `http://127.0.0.1:${port}/${hash}`
    await say(
      json
        ? jsonText({ forward, link })
        : `on your own machine:  ${forward}\nthen open:            ${link}\n` +
            `${whose} one browser in, once and within 5 minutes.\n${reach}`,
    )
    return exitCodes.done
  }
  const about =
    `${whose} one browser in, once and within 5 minutes. Ctrl-C ends the console.\n` + reach
  // An auditor has a browser of their own.
  await serveHere(context, socket, { hash, about, opens: auditSeconds === undefined })
  return exitCodes.done
}

/** Brings the socket to a port of this machine until Ctrl-C. */
async function serveHere(
  { terminal, json }: Context,
  socket: string,
  {
    hash,
    about,
    opens,
  }: {
    readonly hash: string
    readonly about: string
    readonly opens: boolean
  },
): Promise<void> {
  const stopped = Promise.withResolvers<void>()
  const undo = terminal.onStop(() => stopped.resolve())
  const bridge = await openBridge(socket)
  const link = `http://127.0.0.1:${bridge.port}/${hash}`
  const tidy = opens ? openBrowser(terminal, link) : undefined
  try {
    await terminal.out.write(json ? `${JSON.stringify({ link })}\n` : `${link}\n${about}`)
    await stopped.promise
  } finally {
    undo()
    tidy?.()
    await bridge.close()
  }
}

/** The page that checks ledgers, from this copy of the program and without a node. */
async function runOffline(context: Context): Promise<number> {
  if (context.args.words.length > 0 || context.args.flag('admin') || auditFor(context)) {
    throw usageFailure('expected --offline alone: the ledgers are given in the page')
  }
  const folder = mkdtempSync(join(tmpdir(), 'gridnode-'))
  const { openOffline } = await import('../../node/console/offline.ts')
  const page = await openOffline(folder)
  try {
    const about = 'Drop exported ledgers in that page. Ctrl-C ends it.\n'
    await serveHere(context, page.socketPath, { hash: '', about, opens: true })
  } finally {
    await page.stop()
    rmSync(folder, { recursive: true, force: true })
  }
  return exitCodes.done
}

/** For how long an auditor may look; undefined: the link is for the user. */
function auditFor({ args }: Context): number | undefined {
  const [role, time] = [args.value('as'), args.value('for')]
  if (role === undefined && time === undefined) return undefined
  if (role !== 'auditor' || args.flag('admin')) {
    throw usageFailure('expected --as auditor, with --for TIME if 12 hours are not enough')
  }
  const seconds = parseDurationSeconds(time ?? '12h')
  if (seconds !== undefined && seconds >= 60 && seconds <= auditSecondsMax) return seconds
  throw usageFailure(`--for: expected 1m to ${formatDuration(auditSecondsMax)}, got '${time}'`)
}

async function logIn(
  context: Context,
  code: string,
  audit: number | undefined,
): Promise<LoginResponse> {
  const { terminal, args } = context
  const { name: user, signer } = openUser(terminal)
  const { site } = await context.client().get<NodeInfo>('/v1/info')
  return context.client().post<LoginResponse>(
    '/v1/logins',
    signLogin(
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
  )
}

/** 80 bits in 16 letters and digits that nobody mixes up. */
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

function userAtHost(env: Context['terminal']['env']): string {
  const user = env['USER'] || env['LOGNAME'] || ''
  return `${user === '' ? '' : `${user}@`}${hostname()}`
}
