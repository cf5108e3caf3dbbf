// Damages files of a site in turn, follows the printed advice, and expects the site to trade.

import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { gridnode } from '../command.ts'
import { ended, ledgerOf, untilJob, waitForLinks } from '../federation.ts'
import { prepare } from '../jobs.ts'
import { allVerify, openPair } from '../pair.ts'
import type { Site } from '../site.ts'
import { assertCovered, fileLike, followFileAdvice, harms } from './advice.ts'
import { siteCases, withoutCase, writtenByHand } from './site-cases.ts'

/** Each has its own test, so that they can overlap. */
const areas = {
  database: /^(db|ledger)/,
  keys: /^keys|toml$/,
  tasks: /^(spool|embedded)/,
  other: /./,
}
const areaOf = (name: string) => Object.entries(areas).find(([, one]) => one.test(name))![0]

export async function submit(home: Site, script: string): Promise<string> {
  const options = { place: 'remote' } as const
  const { note } = await prepare({ script: `#!/bin/sh\n${script}\n`, options })
  return (await home.client.post<SubmitResponse>('/v1/jobs', note)).job
}

async function openRig(ctx: Context) {
  const options = ['--scheduler', 'embedded', '--cores', '2']
  const { main, peer, folder } = await openPair(ctx, { peer: options, main: options })
  for (const [name, text] of Object.entries(writtenByHand)) {
    mkdirSync(dirname(join(main.directory, name)), { recursive: true, mode: 0o700 })
    writeFileSync(join(main.directory, name), text, { mode: 0o600 })
  }
  const run = (...words: string[]) => gridnode(...words, '--dir', main.directory)
  let backups = 0
  const backup = () => join(folder, `backup-${backups}`)
  const rootKey = join(folder, 'root.key')
  cpSync(join(main.directory, 'keys/root.key'), rootKey)

  /** Returns the message of the first command that fails. */
  async function complaint(): Promise<string | undefined> {
    const failure = main.running() || (await main.start().catch((error: Error) => error.message))
    if (typeof failure === 'string') return failure
    const { code, out, err } = await run('admin', 'repair')
    return code === 0 ? undefined : out + err
  }

  /** Returns the remedies that it has applied. */
  async function followAdvice(): Promise<string> {
    const applied: string[] = []
    for (let message = await complaint(); message !== undefined;) {
      const text = message.replaceAll(/\s+/g, ' ')
      assert.ok(applied.length < 4, `${applied.join()} did not help: ${text}`)
      await main.stop()
      const byHand = followFileAdvice(text)
      const [, repair, option] =
        /gridnode (admin repair --rebuild)|Add (--discard)/.exec(text) ?? []
      const epoch = /gridnode (admin restore --replace|billing ledger recover)/.exec(text)?.[1]
      const words = repair ?? (option && `admin repair --rebuild ${option}`) ?? epoch
      assert.ok(byHand ?? words, `no advice in: ${text}`)
      applied.push(byHand ?? /restore|recover|discard|rebuild$/.exec(words!)![0])
      const more = words === epoch ? ['--root-key', rootKey] : []
      if (words?.includes('restore')) more.push(backup())
      const ran = byHand ? undefined : await run(...words!.split(' '), ...more)
      message = ran?.code ? ran.err : await complaint()
    }
    return applied.join(' ')
  }

  async function trade(): Promise<void> {
    await waitForLinks({ sites: [main, peer] })
    await Promise.all(
      [main, peer].map(async (home) => {
        const { state, note } = await ended(home, await submit(home, 'seq 9999'))
        assert.equal(state, 'done', note)
      }),
    )
    await eventually(async () => {
      const [ours, theirs] = await Promise.all([main, peer].map(ledgerOf))
      return BigInt(ours!.pairs[0]!.balance) === -BigInt(theirs!.pairs[0]!.balance)
    })
    backups++
    const { code, err } = await run('admin', 'backup', backup())
    assert.equal(code, 0, err)
  }

  async function rotate(): Promise<void> {
    await main.stop()
    assert.equal((await run('billing', 'ledger', 'rotate')).code, 0)
    await main.start()
    await trade()
  }

  await trade()
  await eventually(async () => (await run('billing', 'ledger', 'snapshot')).code === 0)
  return { main, peer, folder, followAdvice, trade, rotate }
}

export async function tryCases(ctx: Context, area: keyof typeof areas): Promise<void> {
  const cases = Object.fromEntries(
    Object.entries(siteCases).filter(([name]) => areaOf(name) === area),
  )
  const { main, peer, folder, followAdvice, trade, rotate } = await openRig(ctx)
  if ('keys/e*/renewal' in cases) await rotate()
  for (const [pattern, remedies] of Object.entries(cases)) {
    for (const [at, [name, harm]] of Object.entries(harms).entries()) {
      const what = `${pattern}, ${name}`
      try {
        // This also writes ledger.exported.
        await allVerify(ctx.tmp(), [main, peer])
        const guest = /^(spool|embedded)/.test(pattern) && (await submit(peer, 'sleep 2'))
        if (guest) await untilJob(peer, guest, ({ tasks }) => tasks.running > 0)
        await main.stop()
        assertCovered(main.directory, [...Object.keys(siteCases), ...Object.keys(withoutCase)])
        const path = fileLike(main.directory, pattern)
        const intact = readFileSync(path)
        harm(path)
        const remedy = await followAdvice()
        assert.match(remedy, new RegExp(`^(${remedies[at]})$`))
        if (guest) await ended(peer, guest)
        await trade()
        // The next case needs the file, and the daemon does not write it again by itself.
        if (!existsSync(path) && !guest && !path.includes('/db/'))
          writeFileSync(path, intact, { mode: 0o600 })
      } catch (error) {
        throw new Error(`${what}: ${String(error)}\n${main.log().slice(-1_500)}`, { cause: error })
      }
    }
  }
  await allVerify(folder, [main, peer])
}
