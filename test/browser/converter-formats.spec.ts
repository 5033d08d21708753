// The photo converter with the files of an ordinary album.
import sharp, { type Sharp } from 'sharp'
import { checkAppearance } from './appearance.ts'
import { test } from './applications.ts'
import { downloadWhole } from './converter.ts'
import { expect } from './fixtures.ts'

const file = (name: string, mimeType: string, buffer: Buffer) => ({ name, mimeType, buffer })
const plain = (background: string, width = 64, height = 48): Sharp =>
  sharp({ create: { width, height, channels: 4, background } })

/** Checks the last pixel as it is stored, without applying a profile. */
async function expectColour(image: Buffer | undefined, colour: readonly number[]): Promise<void> {
  const pixels = await sharp(image, { ignoreIcc: true }).ensureAlpha().raw().toBuffer()
  const found = [...pixels.subarray(-4)]
  expect(Math.max(...colour.map((value, at) => Math.abs(value - (found[at] ?? 0)))), String(found)).toBeLessThan(7)
}

test('the photo converter takes what the browser decodes, keeps colours, scales, and shows the space saved', async ({
  applications,
  openPage,
}, info) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const inP3 = async (colour: string, type: string): Promise<Buffer> => {
    const url = await page.evaluate(
      ([fillStyle, type]) => {
        const context = document.createElement('canvas').getContext('2d', { colorSpace: 'display-p3' })
        if (context) Object.assign(context, { fillStyle }).fillRect(0, 0, 300, 150)
        return context?.canvas.toDataURL(type, 0.95) ?? ''
      },
      [colour, type],
    )
    return Buffer.from(url.slice(url.indexOf(',') + 1), 'base64')
  }
  const jpeg = await plain('#2060c0').jpeg().toBuffer()
  const photos = [
    file('poppy.jpg', 'image/jpeg', await inP3('rgb(224 32 32)', 'image/jpeg')),
    file('neon.jpg', 'image/jpeg', await inP3('color(display-p3 0 0.8 0)', 'image/jpeg')),
    file('glass.png', 'image/png', await inP3('color(display-p3 0 0.8 0 / 0.8)', 'image/png')),
    file('print.jpg', 'image/jpeg', await plain('#2060c0').toColourspace('cmyk').jpeg().toBuffer()),
    file('misnamed.jpg', 'image/jpeg', await plain('#2060c0').png().toBuffer()),
    file('bare', 'application/octet-stream', jpeg),
    file('a.avif', 'image/avif', await plain('#2060c0').avif().toBuffer()),
    file('g.gif', 'image/gif', await plain('#2060c0').gif().toBuffer()),
    file('w.webp', 'image/webp', await plain('#2060c0').webp().toBuffer()),
    file(
      'panorama.jpg',
      'image/jpeg',
      await plain('white', 16_900, 220).extend({ right: 100, bottom: 40, background: '#2060c0' }).jpeg().toBuffer(),
    ),
  ]
  await page
    .getByLabel('Choose photos')
    .setInputFiles([
      ...photos,
      file('cut.jpg', 'image/jpeg', jpeg.subarray(0, -20)),
      file('phone.heic', 'image/heic', Buffer.from('\0\0\0\x18ftypheic\0\0\0\0mif1heic')),
      file('raw.dng', 'image/x-adobe-dng', await plain('#2060c0').tiff().toBuffer()),
      file('film.mov', 'video/quicktime', Buffer.from('\0\0\0\x14ftypqt  \0\0\0\0qt  ')),
      ...['._poppy.jpg', '.DS_Store', 'Thumbs.db'].map((name) => file(name, 'image/jpeg', Buffer.from('system'))),
    ])
  await expect(page.getByRole('status')).toContainText('10 of 12 photos converted, 2 failed.')
  await expect(page.locator('details')).toHaveText([
    '2 files skipped (no image that this browser reads)film.mov raw.dng',
    /^2 photos failedcut\.jpg: is damaged.*\sphone\.heic: is a HEIC photo/,
  ])
  await checkAppearance(page, info)

  await page.getByLabel('Size').selectOption('1280')
  await page.getByLabel('Quality').selectOption('Low')
  const grain = { type: 'gaussian', mean: 128, sigma: 30 } as const
  const noisy = await sharp({ create: { width: 1600, height: 100, channels: 3, background: 'grey', noise: grain } })
    .jpeg({ quality: 95 })
    .toBuffer()
  await page.getByLabel('Choose photos').setInputFiles(file('low.jpg', 'image/jpeg', noisy))
  await expect(page.getByRole('status')).toContainText('11 of 13')
  await page.getByLabel('Quality').selectOption('High')
  await page.getByLabel('Choose photos').setInputFiles(file('high.jpg', 'image/jpeg', noisy))
  await expect(page.getByRole('status')).toContainText('12 of 14')

  const files = await downloadWhole(page)
  const result = (name: string) => files.get(`${name}.webp`) as Buffer
  for (const name of ['misnamed', 'bare', 'a', 'g', 'w', 'panorama']) await expectColour(result(name), [32, 96, 192])
  expect(await sharp(result('print')).metadata()).toMatchObject({ format: 'webp', width: 64 })
  expect(await sharp(result('panorama')).metadata()).toMatchObject({ width: 16_383, height: 251 })
  const above = await sharp(result('panorama'))
    .extract({ left: 16_000, top: 190, width: 1, height: 1 })
    .png()
    .toBuffer()
  await expectColour(above, [255, 255, 255])
  // A colour that sRGB has needs no profile. Any other keeps its values in Display P3.
  await expectColour(result('poppy'), [224, 32, 32])
  await expectColour(result('neon'), [0, 204, 0, 255])
  await expectColour(result('glass'), [0, 204, 0, 204])
  const profileOf = async (image: Buffer | undefined) => (await sharp(image).metadata()).icc
  expect(await profileOf(result('poppy'))).toBeUndefined()
  const p3 = await profileOf(photos[1]?.buffer)
  expect(p3).toBeDefined()
  for (const name of ['neon', 'glass']) expect(await profileOf(result(name))).toEqual(p3)
  expect(await sharp(result('low')).metadata()).toMatchObject({ width: 1280, height: 80 })
  expect(result('low').length).toBeLessThan(0.8 * result('high').length)

  const before = Buffer.concat([...photos.map(({ buffer }) => buffer), noisy, noisy]).length
  const saved = before - Buffer.concat([...files.values()]).length
  const kB = (bytes: number) => `${Math.ceil(bytes / 1000)} kB`
  const savings = new RegExp(`^Space saved: ${kB(saved)} of ${kB(before)} .*, in 12 photos`)
  await expect(page.locator('#savings')).toHaveText(savings)
  await page.reload()
  await expect(page.locator('#savings')).toHaveText(savings)
  await expect(page.getByLabel('Size')).toHaveValue('1280')
})

test('the photo converter lists a TIFF as skipped only until a browser that decodes it adds it', async ({
  applications,
  openPage,
}) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const tiff = await plain('#2060c0').tiff().toBuffer()
  const files = [file('a.tif', 'image/tiff', tiff), file('raw.dng', 'image/x-adobe-dng', tiff)]
  await page.getByRole('checkbox').uncheck()
  await page.getByLabel('Choose photos').setInputFiles(files)
  await expect(page.locator('details')).toHaveText(/^2 files skipped/)
  // Chromium decodes no TIFF, so this stands in for Safari with an unknown camera's RAW file.
  await page.evaluate(() => {
    const decode = createImageBitmap
    Object.assign(window, {
      createImageBitmap: (photo: File) => decode(photo.name === 'a.tif' ? new ImageData(1, 1) : photo),
    })
  })
  await page.getByLabel('Choose photos').setInputFiles(files)
  await expect(page.getByRole('status')).toContainText('0 of 1 ')
  await expect(page.locator('details')).toHaveText(/^1 file skipped.*\)raw\.dng$/)
})
