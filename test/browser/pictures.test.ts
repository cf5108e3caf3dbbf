// Checks every page of the console in dark mode on a phone, because the other browser tests use
// light mode on a wide screen. test/outside/console-pictures.ts checks all four combinations.

import { suite } from '../harness.ts'
import { allLooks, checkPages } from './pictures.ts'

const t = suite('all pages of the console')
const looks = allLooks.filter(({ name }) => name === 'dark-phone')

t('every page is complete and legible in dark mode on a phone', (ctx) => checkPages(ctx, looks))
