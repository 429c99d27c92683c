/** Lines over time. The cursor stands at the same moment in all charts of a page. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';

export interface Line {
  readonly name: string;
  /** Name of a colour in `base.css`. */
  readonly colour: string;
  /** One for each time; null is a gap. */
  readonly values: readonly (number | null)[];
}

export interface ChartProps {
  readonly title: string;
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  /** Distances between the lines of the grid: multiples of 1024 for bytes. */
  readonly increments?: readonly number[];
}

const HEIGHT = 190;
const CLOCK = { hour: '2-digit', minute: '2-digit' } as const;
const DARK = matchMedia('(prefers-color-scheme: dark)');

export function Chart(props: ChartProps): JSX.Element {
  const { title, times, lines, format } = props;
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [place, setPlace] = useState<number | undefined>(undefined);
  const names = lines.map(({ name }) => name).join();
  useEffect(() => {
    const element = frame.current;
    if (!element) return undefined;
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot(optionsOf(props, element, setPlace), dataOf(props), element);
    };
    draw();
    const watch = new ResizeObserver(() => {
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    watch.observe(element);
    DARK.addEventListener('change', draw);
    return () => {
      DARK.removeEventListener('change', draw);
      watch.disconnect();
      plot.current?.destroy();
    };
  }, [names]);
  useEffect(() => {
    plot.current?.setData(dataOf(props));
  }, [times, lines]);
  const at = place ?? times.length - 1;
  const time = times[at];
  return (
    <figure class="card chart">
      <figcaption>
        <h2>{title}</h2>
        <ul class="legend">
          {lines.map(({ name, colour, values }) => {
            const value = values[at];
            return (
              <li key={name}>
                <span class="chip" style={{ background: `var(--${colour})` }} aria-hidden="true" />
                {name} <b>{typeof value === 'number' ? format(value) : '–'}</b>
              </li>
            );
          })}
          <li class="soft">
            {place === undefined || time === undefined
              ? 'now'
              : `at ${new Date(1000 * time).toLocaleTimeString('en-GB')}`}
          </li>
        </ul>
      </figcaption>
      <div class="plot" ref={frame} role="img" aria-label={altText(props)} />
    </figure>
  );
}

function dataOf({ times, lines }: ChartProps): uPlot.AlignedData {
  return [[...times], ...lines.map(({ values }) => [...values])];
}

function optionsOf(
  { lines, format, increments }: ChartProps,
  element: HTMLElement,
  onPlace: (place: number | undefined) => void,
): uPlot.Options {
  const style = getComputedStyle(element);
  const colourOf = (name: string): string => style.getPropertyValue(`--${name}`);
  const axis: uPlot.Axis = {
    stroke: colourOf('soft'),
    font: `12px ${style.fontFamily}`,
    grid: { stroke: colourOf('line'), width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    padding: [8, 16, 0, 0],
    cursor: {
      sync: { key: 'time' },
      drag: { x: false, y: false },
      y: false,
      points: { size: 7 },
    },
    scales: { y: { range: (_, _min, max) => [0, max > 0 ? max * 1.08 : 1] } },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 90,
        values: (_, splits) =>
          splits.map((each) => new Date(1000 * each).toLocaleTimeString('en-GB', CLOCK)),
      },
      {
        ...axis,
        size: 74,
        space: 44,
        ...(increments && { incrs: [...increments] }),
        values: (_, splits) => splits.map(format),
      },
    ],
    series: [
      {},
      ...lines.map(({ name, colour }) => ({
        label: name,
        stroke: colourOf(colour),
        fill: `color-mix(in srgb, ${colourOf(colour)} 12%, transparent)`,
        width: 2,
        points: { show: false },
      })),
    ],
    hooks: {
      setCursor: [
        ({ cursor: { idx, left = -1 } }) => {
          onPlace(left < 0 ? undefined : (idx ?? undefined));
        },
      ],
    },
  };
}

function altText({ title, lines, format }: ChartProps): string {
  const parts = lines.map(({ name, values }) => {
    const known = values.filter((value) => value !== null);
    return `${name} up to ${format(Math.max(0, ...known))}`;
  });
  return `${title} in the last hour: ${parts.join(', ')}`;
}
