// Tests which sites match a job that requests a GPU model.

import {
  gpuModelAttributes,
  matchingGpuModel,
  withGpuModel,
} from '../../../../protocol/rules/jobs/gpu-model.ts'
import {
  compileRequirement,
  valuesNamed,
  type Attributes,
} from '../../../../protocol/rules/jobs/requirements.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('GPU model matching')

function siteWith(...models: string[]): Attributes {
  return Object.fromEntries(gpuModelAttributes(models).map(({ name, value }) => [name, value]))
}

function fits(requirement: string, site: Attributes): boolean | string {
  const met = assert.accepted(compileRequirement(requirement))({ cores_total: 8, ...site })
  return met.ok ? met.value : met.refusal.reason
}

t('a job matches a site that has the requested GPU model, ignoring case', () => {
  const site = siteWith('nvidia_a100_80gb', 'v100')
  const results = ['A100', 'v100', 'a10'].map((model) => fits(withGpuModel(undefined, model), site))
  assert.equal(results, [true, true, false])
  assert.equal(fits(withGpuModel('cores_total > 8', 'v100'), site), false)
  assert.equal(fits(withGpuModel(undefined, 'a100'), { gpu_model: 'A100' }), true)
  assert.equal(fits(withGpuModel(undefined, 'a100'), siteWith()), 'missing')
  assert.equal(valuesNamed('gpu_model == "a10"', site), 'gpu_model = nvidia_a100_80gb or v100')
})

t(
  'gpu_model inside a compound requirement does not match a site that has several GPU models',
  () => {
    const requirement = 'gpu_model == "a100" && cores_total > 1'
    assert.equal(fits(requirement, siteWith('a100', 'v100')), 'missing')
    assert.equal(fits(requirement, siteWith('a100')), true)
  },
)

t(
  'a site with one GPU model publishes gpu_model, and one with 40 a truncated gpu_models list',
  () => {
    assert.equal(siteWith('a100'), { gpu_model: 'a100' })
    const many = Array.from({ length: 40 }, (_, at) => `model_${100 + at}`)
    assert.equal(siteWith(...many), { gpu_models: many.slice(0, 25).join(',') })
  },
)

t('a slice matches only a request that names its profile', () => {
  const known = ['a100_1g.10gb', 'a100_3g.40gb', 'a100_80gb', 'h100_1g.10gb']
  const requests = ['A100', '40gb', 'h100', '1g.10gb', 'H100_1g.10gb', '3g_40gb', '2g.20gb']
  assert.equal(
    requests.map((model) => matchingGpuModel(model, known)),
    ['a100_80gb', undefined, undefined, 'a100_1g.10gb', 'h100_1g.10gb', 'a100_3g.40gb', undefined],
  )
  assert.equal(fits(withGpuModel(undefined, 'a100'), siteWith('a100_1g.10gb')), false)
})
