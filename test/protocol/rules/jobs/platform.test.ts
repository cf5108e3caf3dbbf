// Tests the platform term of a requirement, module lists, and the reasons that exclude a site.

import { withContainerProgram } from '../../../../protocol/rules/jobs/container-program.ts'
import { requiredGpuModel, withGpuModel } from '../../../../protocol/rules/jobs/gpu-model.ts'
import { requiredCpuFeatures } from '../../../../protocol/rules/jobs/platform/cpu-features.ts'
import { distributionOf } from '../../../../protocol/rules/jobs/platform/distribution.ts'
import {
  keepingPlatform,
  platformOf,
  withoutPlatform,
  withPlatform,
  type Platform,
} from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import {
  missingModule,
  moduleListOf,
} from '../../../../protocol/rules/jobs/platform/module-list.ts'
import {
  platformMismatch,
  type SiteFacts,
} from '../../../../protocol/rules/jobs/platform/site-platform.ts'
import { compileRequirement } from '../../../../protocol/rules/jobs/requirements.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('platform requirements of jobs')
const none: Platform = { cpuFeatures: [], programs: [], modules: [], shellModules: [] }
const listOf = (names: readonly string[], separators = '.') =>
  moduleListOf(
    names.map((name) => ({ name })),
    { separators, loaded: [] },
  ).modules

t(
  '[PLATFORM-1] platform needs embedded in a requirement expression can be read back, and do not affect its value',
  () => {
    const needs = { ...none, libc: '2.28', cpuFeatures: ['avx2|sve'], modules: ['gcc/9', 'R'] }
    for (const own of [undefined, 'arch == "a" || true']) {
      const plain = withPlatform(own, needs)!
      const compiled = compileRequirement(plain)
      assert.equal(compiled.ok && compiled.value({}), { ok: true, value: true })
      assert.equal(withoutPlatform(plain), own ?? '')
      const text = withGpuModel(plain, 'a100')
      assert.equal(platformOf(text), { ...needs, arch: undefined, distribution: undefined })
      assert.equal(
        [requiredGpuModel(text), withoutPlatform(text)],
        ['a100', withGpuModel(own, 'a100')],
      )
      assert.equal(keepingPlatform(withoutPlatform(text), text), text)
      assert.equal(keepingPlatform('', text), '')
    }
    assert.equal(withPlatform(undefined, none), undefined)
    const many = Array.from({ length: 500 }, (_, at) => `dependency/${at}`)
    const long = withPlatform(undefined, { ...needs, shellModules: many })!
    assert.ok(compileRequirement(long).ok)
    assert.equal(
      [platformOf(long)!.modules, platformOf(long)!.shellModules.at(-1)],
      [needs.modules, many.at(-1)],
    )
  },
)

t('[PLATFORM-3] module names match by leading path components and by version prefix', () => {
  const names = ['base2019', 'apps/solver/1.0', 'gcc/9.3.0', 'gcc-tools/2', 'R/4.3-foss', 'x/13']
  const found = (separators: string, wanted: string): string =>
    wanted
      .split(' ')
      .filter((name) => !missingModule(listOf(names, separators), [name]))
      .join(' ')
  const exact = 'base2019 apps apps/solver apps/solver/1.0 gcc gcc/9.3.0'
  assert.equal(found('', `${exact} base gcc/9 r app`), exact)
  assert.equal(found('.', 'gcc/9 gcc/9.3 gcc/13 x/1 R/4 R/4.3'), 'gcc/9 gcc/9.3 R/4')
  assert.equal(found('.-', 'R/4.3 gcc-tools gcc/2'), 'R/4.3 gcc-tools')
})

t(
  "[PLATFORM-3] lookups among a site's 5,000 modules have no false matches; an oversized list is truncated",
  () => {
    const names = Array.from({ length: 10_000 }, (_, at) => `tool${at % 777}/${at}.0-foss-2023a`)
    const modules = listOf(names.filter((_, at) => at % 2 === 0))
    assert.ok(names.every((name, at) => !missingModule(modules, [name]) === (at % 2 === 0)))
    const long = names.map((name) => ({ name: name.padEnd(199, 'x') }))
    assert.equal(moduleListOf(long, modules).omitted, 5_500)
  },
)

t('[PLATFORM-5] a mismatch names what the site has and what the job needs', () => {
  const attributes = {
    arch: 'x86_64',
    libc: '2.17',
    distribution: 'rhel-7',
    cpu_features: ['avx'],
    programs: ['perl'],
  }
  const current: SiteFacts = { attributes, modules: listOf(['gcc/13']) }
  const released: SiteFacts = { attributes: { software_gcc: '9.3' }, modules: 'unpublished' }
  const hint = '; to use it anyway, name it in --sites'
  const cases: readonly (readonly [SiteFacts, Partial<Platform>, string | undefined])[] = [
    [
      current,
      { libc: '2.9', cpuFeatures: ['avx2|avx'], programs: ['perl'], modules: ['gcc'] },
      undefined,
    ],
    [current, { arch: 'aarch64' }, "is x86_64, but the job's software is for aarch64"],
    [current, { libc: '2.28' }, "has glibc 2.17, but the job's software needs 2.28"],
    [current, { distribution: 'rhel-8' }, "runs rhel-7, but the job's software needs rhel-8"],
    [current, { cpuFeatures: ['avx2'] }, 'lacks the CPU feature avx2'],
    [current, { programs: ['Rscript'] }, 'lacks the program Rscript'],
    [current, { modules: ['gcc/9'] }, 'lacks the module gcc/9'],
    [
      { attributes: {}, modules: 'none' },
      { libc: '2.28', modules: ['gcc'] },
      'lacks the module gcc',
    ],
    [released, { modules: ['gcc', 'gcc/9'] }, undefined],
    [released, { modules: ['gcc/13'] }, `does not publish the module gcc/13${hint}`],
    [released, { libc: '2.28' }, `does not publish its C library${hint}`],
  ]
  for (const [site, needs, reason] of cases) {
    assert.equal(
      platformMismatch({ ...none, ...needs }, site)?.detail,
      reason && `the site ${reason}`,
    )
  }
})

t('[PLATFORM-4] a CPU feature under OR or NOT is not requested from the scheduler', () => {
  assert.equal(requiredCpuFeatures('"avx2" in cpu_features && arch != "x"'), ['avx2'])
  assert.equal(requiredCpuFeatures('"avx2" in cpu_features || arch == "x"'), [])
  assert.equal(requiredCpuFeatures('!("avx2" in cpu_features)'), [])
})

t('[PLATFORM-2] os-release maps to a distribution name, and Rocky Linux maps to RHEL', () => {
  const releases = [
    'ID="rocky"\nVERSION_ID="8.9"',
    'VERSION_ID=12\nID=debian',
    'ID=ubuntu\nVERSION_ID="22.04"',
    'ID=arch',
  ]
  assert.equal(releases.map(distributionOf), ['rhel-8', 'debian-12', 'ubuntu-22.04', 'arch'])
})

t('a GPU model in --require remains the last term when other terms are added', () => {
  const site = { gpu_models: 'v100,a100', arch: 'a', software_apptainer: '1' }
  for (const rest of ['', '(arch == "a" || false) && ', 'arch.contains("a") && ']) {
    const stated = withContainerProgram(`${rest}gpu_model == "a100"`, 'apptainer')
    const text = withPlatform(stated, { ...none, programs: ['python3'] })!
    assert.equal([requiredGpuModel(text), withoutPlatform(text)], ['a100', stated])
    const compiled = compileRequirement(text)
    assert.equal(compiled.ok && compiled.value(site), { ok: true, value: true })
  }
})
