// Tests which of the submitter's variables a job carries, and that a host reads them back.

import { shaped, unshape } from '../../../protocol/base/shape.ts'
import { decodeVariables } from '../../../protocol/rules/jobs/job-variables.ts'
import { jobDocumentShape } from '../../../protocol/rules/jobs/job.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'
import { jobDocument } from '../../../protocol/scripts/job-document.ts'
import { inheritedVariables } from '../../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('environment variables of a job')

const describe = (options: JobOptions, env: Readonly<Record<string, string>>) =>
  jobDocument({
    options,
    env,
    fallbackName: 'j',
    script: '#!/bin/sh\n',
    args: [],
    dialect: 'slurm',
    inputs: { treeHash: '', sizeBytes: 0 },
    nonce: '0'.repeat(32),
    user: { name: 'ada', publicKeyHex: '0'.repeat(64) },
  })

t('2,000 variables, long values and shell functions fit in a job', () => {
  const env = {
    ...Object.fromEntries(Array.from({ length: 2_000 }, (_, n) => [`V${n}`, `${n}`])),
    LONG: 'é😀"\n'.repeat(10_000),
    'BASH_FUNC_f%%': '() { :; }',
    'a.b': 'c',
    LS_STEPS: '9',
  }
  const environment = [
    { name: 'BASH_FUNC_g%%', value: '() { g; }' },
    { name: 'X', value: '1' },
  ]
  const document = assert.accepted(describe({ wholeEnvironment: true, environment }, env))
  assert.accepted(shaped(jobDocumentShape, unshape(document)))
  const { named, inherited } = decodeVariables(document)
  assert.equal(Object.fromEntries(inherited), env)
  assert.equal(Object.fromEntries(named), { 'BASH_FUNC_g%%': '() { g; }', X: '1' })
})

t(
  'exporting all variables withholds secrets and oversized values; --env of an oversized value fails',
  () => {
    const env = {
      HF_TOKEN: 'abc',
      MY_SECRET: 'named',
      HUGE: 'x'.repeat(140_000),
      SLURM_MPI_TYPE: 'pmix',
      SLURM_CONF: '/c',
      HOME: '/h',
      KEPT: '1',
    }
    const options = { wholeEnvironment: true, environment: [{ name: 'MY_SECRET' }] }
    const { sent, withheld } = inheritedVariables({ options, env })
    assert.equal([...sent.keys()], ['KEPT'])
    assert.equal(withheld, {
      secret: ['HF_TOKEN'],
      unmentioned: [],
      unfit: ['HUGE'],
      scheduler: ['SLURM_MPI_TYPE'],
    })
    assert.equal(describe({ environment: [{ name: 'HUGE' }] }, env).ok, false)
  },
)

t('[VAR-14] a parameter travels although its name is that of a session or a secret', () => {
  const sentOf = (env: Record<string, string>) =>
    Object.fromEntries(inheritedVariables({ options: { wholeEnvironment: true }, env }).sent)
  const parameters = {
    TEMP: '310',
    TMP: 'high',
    TERM: 'kinase',
    MAIL: 'ada@a.example',
    DISPLAY: 'off',
    HIGH_PASS: '0.5',
    USE_SECRET: 'true',
  }
  assert.equal(sentOf(parameters), parameters)
  assert.equal(sentOf({ TEMP: '/tmp/1', DISPLAY: 'localhost:10.0', DB_PASSWORD: '4711' }), {})
})

t('variables that hold secrets are distinguished from ordinary parameters', () => {
  const secrets =
    'HF_TOKEN GITHUB_TOKEN WANDB_API_KEY AWS_SECRET_ACCESS_KEY AWS_ACCESS_KEY_ID ' +
    'DB_PW SLACK_WEBHOOK_URL AZURE_STORAGE_CONNECTION_STRING PGPASSWORD MYSQL_PWD DB_PASS apikey SLURM_JWT COMET_KEY CLIENT_SECRET AUTHTOKEN GH_TOKEN_2'
  const parameters =
    'TOKENIZER MAX_TOKENS SORT_KEY USE_KEYPOINTS EOS_TOKEN KEYWORDS PASSES ' +
    'TOKENIZERS_PARALLELISM BYPASS HF_TOKEN_PATH PRIVATE_DATA_DIR MONKEY SECRETION_RATE'
  assert.equal(
    secrets.split(' ').filter((name) => !looksSecret(name, 'value')),
    [],
  )
  assert.equal(
    parameters.split(' ').filter((name) => looksSecret(name, 'value')),
    [],
  )
  assert.ok(looksSecret('DATABASE', 'postgres://ada:word@db/x'), 'a password in a URL')
  assert.ok(looksSecret('DATA_KEY', 'a1'.repeat(16)), 'a random value')
  assert.ok(!looksSecret('SERVER', 'https://db:80/x@y') && !looksSecret('PASS', '2'), 'settings')
})

t('[PLATFORM-1] a job states every module of its shell', () => {
  const names = Array.from({ length: 200 }, (_, at) => `library-with-a-long-name${at}/1.0%gcc`)
  const job = describe({ wholeEnvironment: true }, { LOADEDMODULES: names.join(':') })
  assert.equal(assert.accepted(job).platform, { shell_modules: names })
})
