// Tests access to the web console without the bridge of `gridnode open`: through a web server that
// serves two sites under two paths, and through ssh. A job's output must arrive while it runs,
// which shows that no intermediary buffers responses. The test uses Firefox with only the keyboard:
// it submits a job, watches it run at another site, saves its results, and cancels another job.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import { basename, join } from 'node:path'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { gridnodeAs, run } from '../e2e/command.ts'
import { openFederation } from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { controlNames } from './rig/browser.ts'
import { openFirefox, type Firefox } from './rig/firefox.ts'
import { openAccount, openSshServer, type Account } from './rig/ssh-server.ts'
import { answers, openWebServer } from './rig/web-server.ts'

const t = suite('console behind a proxy or ssh')

/** Returns what `gridnode open` prints in an ssh session. */
async function openByShell(
  site: Site,
  folder: string,
  account: Account,
): Promise<{
  readonly forward: string
  readonly link: string
}> {
  const ran = await run(site.program, ['open', '--dir', site.directory, '--json'], {
    env: {
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'ada'),
      USER: account.name,
      SSH_CONNECTION: '127.0.0.1 1 127.0.0.1 22',
    },
  })
  assert.equal(ran.code, 0, ran.err)
  return JSON.parse(ran.out)
}

/** Runs the printed command, with this test's sshd as the remote host. */
async function forwardBy(
  ctx: Context,
  { forward }: { readonly forward: string },
  ssh: readonly string[],
): Promise<void> {
  const [program = '', ...words] = forward.replace(/@\S+$/, '@127.0.0.1').split(' ')
  const child = spawn(program, [...ssh, ...words], { stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(child, 'exit')
  ctx.after(async () => {
    child.kill('SIGTERM')
    await ended
  })
  await answers(Number(/-L (\d+):/.exec(forward)?.[1]), child)
}

const shown = async (firefox: Firefox, text: string): Promise<void> => {
  await eventually(
    async () => (await firefox.evaluate<string>('document.body.innerText')).includes(text),
    { what: text },
  )
}

/** Presses Tab until the control with this name has the focus. Names are compared up to a comma. */
async function tabTo(firefox: Firefox, name: string): Promise<void> {
  const matches = (one: string): boolean =>
    `${one.trim().replaceAll(/\s+/g, ' ')},`.startsWith(`${name},`)
  await eventually(async () => (await firefox.evaluate<string[]>(controlNames)).some(matches), {
    what: `the page has a control named '${name}'`,
  })
  for (let step = 0; step < 60; step++) {
    await firefox.press('Tab')
    const focused = await firefox.evaluate<string>(`(() => {
      const element = document.activeElement
      return element.getAttribute('aria-label') ?? element.labels?.[0]?.textContent
        ?? element.innerText
    })()`)
    if (matches(focused)) return
  }
  assert.ok(false, `Tab comes to ${name}`)
}

async function choose(firefox: Firefox, name: string): Promise<void> {
  await tabTo(firefox, name)
  await firefox.press('Enter')
}

/** Submits a script with one input file. */
async function handIn(firefox: Firefox, script: string, file: string): Promise<void> {
  await choose(firefox, 'Submit job')
  await shown(firefox, 'Drop a script')
  await firefox.chooseFiles([script])
  await shown(firefox, 'The job requests 1 task')
  await firefox.chooseFiles([file])
  await shown(firefox, basename(file))
  await choose(firefox, 'Submit 1 job')
}

/**
 * Follows a job from its page to a saved result. The job prints its second line once a file with
 * its name exists.
 */
async function watch(firefox: Firefox, folder: string, name: string): Promise<void> {
  await shown(firefox, 'Placement')
  await choose(firefox, 'Log')
  const log = (): Promise<string> =>
    firefox.evaluate(`document.querySelector('pre.log')?.textContent`)
  await eventually(async () => (await log()) === 'first line\n', { what: 'it shows' })
  const goneMs = performance.now()
  writeFileSync(join(folder, name), '')
  await eventually(async () => (await log()) === 'first line\nsecond line\n', {
    what: 'the second line of the log',
  })
  process.stdout.write(`${name}: a line took ${Math.round(performance.now() - goneMs)} ms\n`)
  await choose(firefox, 'Results')
  const file = `gr\u00f6\u00dfe ${name}.txt`
  await shown(firefox, file)
  await choose(firefox, `download ${file}`)
  const saved = join(firefox.folder, file)
  await eventually(() => existsSync(saved) && readFileSync(saved, 'utf8') === 'a\0b', {
    what: `${file} is saved`,
  })
}

t(
  'login, live log and results work for two sites behind one nginx, and through an ssh tunnel',
  async (ctx) => {
    const account = openAccount(ctx)
    // That account owns the daemons and all their files.
    const own = `for at; do :; done; chmod 711 "$at/.."; chown -R ${account.name}: "$at"; exec "$@"`
    const within = account.within.length > 0 ? ['sh', '-c', own, 'sh', ...account.within] : []
    const [folder, firefox] = [ctx.tmp(), await openFirefox(ctx)]
    chmodSync(folder, 0o755)
    const {
      sites: [alder, birch],
    } = await openFederation(ctx, {
      sites: [{ name: 'alder.example' }, { name: 'birch.example' }],
      within,
      set: { 'console.socket_mode': '"0660"' },
    })
    const modeOf = (socket: string): number => statSync(join(alder!.directory, socket)).mode & 0o777
    assert.equal([modeOf('console.sock'), modeOf('node.sock')], [0o660, 0o600])
    const brought = join(folder, 'gr\u00f6\u00dfe.bin')
    writeFileSync(brought, 'a\0b')
    const scriptOf = (name: string, site: Site): string =>
      [
        '#!/bin/sh',
        `#GRID --name ${name} --out '*.txt' --sites ${site.name} --budget 5000`,
        'echo first line',
        // The loop also ends if the test has failed and its directory has been removed.
        `while [ -d '${folder}' ] && [ ! -e '${join(folder, name)}' ]; do sleep 0.1; done`,
        'echo second line',
        `cat *.bin > 'gr\u00f6\u00dfe ${name}.txt'`,
        '',
      ].join('\n')
    const as = { user: 'ada', folder }
    const submit = async (...words: readonly string[]): Promise<string> => {
      const ran = await gridnodeAs(alder!, ['submit', '--quiet', ...words], as)
      assert.equal(ran.code, 0, ran.err)
      return ran.out.trim()
    }
    const scripts = [join(folder, 'one.sh'), join(folder, 'other.sh')] as const
    writeFileSync(scripts[0], scriptOf('by-ssh', alder!))
    writeFileSync(scripts[1], scriptOf('by-nginx', birch!))
    await submit('--in', brought, scripts[0])
    const held = await submit('--hold', '--name', 'held', '--', 'true')
    const address = await openWebServer(ctx, {
      '/grid/alder/': join(alder!.directory, 'console.sock'),
      '/grid/birch/': join(birch!.directory, 'console.sock'),
    })
    const socketPath = join(alder!.directory, 'console.sock')
    const asked = request({ socketPath, headers: { host: 'grid.example' } }).end()
    const [answer] = (await once(asked, 'response')) as [IncomingMessage]
    answer.resume()
    assert.equal(answer.statusCode, 421, "a host name other than the site's is rejected")

    const codeAt = async (site: Site): Promise<string> =>
      (await openByShell(site, folder, account)).link.replace(/^[^#]*/, '')

    await firefox.open(`${address}/grid/alder/${await codeAt(alder!)}`)
    await shown(firefox, 'by-ssh')
    await handIn(firefox, scripts[1], brought)
    await watch(firefox, folder, 'by-nginx')
    await firefox.open(`${address}/grid/birch/${await codeAt(birch!)}`)
    await shown(firefox, 'Run your first job')
    await firefox.open(`${address}/grid/alder/#/jobs`)
    await shown(firefox, 'by-nginx')
    await tabTo(firefox, 'select held')
    await firefox.press('Space')
    await choose(firefox, 'Cancel\u2026')
    await choose(firefox, 'Cancel 1 task')
    await eventually(
      async () => (await alder!.client.get<JobDetail>(`/v1/jobs/${held}`)).state === 'cancelled',
      { what: 'the order has arrived' },
    )
    await firefox.open(`${address}/grid/alder/#/verify`)
    await shown(firefox, '18 of 18 signature self-tests')

    const printed = await openByShell(alder!, folder, account)
    await forwardBy(ctx, printed, await openSshServer(ctx, account))
    await firefox.open(printed.link)
    await shown(firefox, 'by-ssh')
    await choose(firefox, 'by-ssh')
    await watch(firefox, folder, 'by-ssh')
  },
)
