// Verifies ledgers with Go's own transparency log packages (test/verifiers/go): the vectors, new
// exports, and every kind of tampering.

import { join } from 'node:path'
import { exportLedger } from '../../node/store/ledger-export.ts'
import { assert, suite } from '../harness.ts'
import { ledgerStory } from '../ledger-examples.ts'
import { readingStore } from '../protocol/rules/ledger/exports.ts'
import type { TestSite } from '../protocol/rules/ledger/sites.ts'
import { verifierSuite } from './exports.ts'
import { buildGoVerifier, goMissing, run, timeGoVerifier } from './go-verifier.ts'

const t = suite('ledger verifier in Go')
let program = ''

verifierSuite(t, async (ctx) => {
  const missing = goMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install ${missing.join(' ')}`)
  program = await buildGoVerifier()
  return (args) => run(program, args)
})

t(
  'the benchmark reports the time to verify a valid ledger, and fails without a ledger',
  async (ctx) => {
    const home = ledgerStory().sites[0] as TestSite
    const directory = join(ctx.tmp(), 'log')
    await exportLedger(readingStore(home), home.log, directory)
    const { entries, seconds } = await timeGoVerifier(program, directory)
    assert.equal(entries, home.tables.get('ledgerEntries')?.size)
    assert.ok(seconds >= 0)
    await assert.rejects(timeGoVerifier(program, ctx.tmp()), /ended with 2/)
  },
)
