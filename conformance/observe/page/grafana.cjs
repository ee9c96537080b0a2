// Computes what a tile, a table and a legend show with Grafana's own reducers, transformations, matchers, units and colours.
const {
  createDataFrame, createTheme, formattedValueToString, getDisplayProcessor, getFieldDisplayName, getFieldDisplayValues, getFieldMatcher,
  standardTransformers,
} = require('@grafana/data');
const { lastValueFrom, of } = require('rxjs');

// Grafana expects a browser, and Node has this only from version 21.
globalThis.navigator ??= { languages: ['en-US'] };

const theme = createTheme();
const COLORS = ['green', 'yellow', 'red', 'blue', 'text'];

exports.tile = ({ panel: { fieldConfig, options }, series }) => {
  const config = fieldConfig.defaults;
  // Grafana does this when it loads a dashboard.
  config.thresholds.steps[0].value = -Infinity;
  const data = series.map((values) => createDataFrame({ fields: [{ name: 'Value', type: 'number', config, values: values.map(Number) }] }));
  const [{ display }] = getFieldDisplayValues({ data, fieldConfig, reduceOptions: options.reduceOptions, replaceVariables: (text) => text, theme });
  const color = COLORS.find((name) => theme.visualization.getColorByName(name) === display.color);
  return { text: formattedValueToString(display), color };
};

/** The properties that the panel's overrides give a field. */
function overridden(panel, field, frame) {
  const matching = panel.fieldConfig.overrides.filter(({ matcher }) => getFieldMatcher(matcher)(field, frame, [frame]));
  return Object.fromEntries(matching.flatMap(({ properties }) => properties.map(({ id, value }) => [id, value])));
}

exports.lines = ({ panel, series }) => series.map(({ name, values }, index) => {
  const frame = createDataFrame({ fields: [{ name, type: 'number', values }] });
  const own = overridden(panel, frame.fields[0], frame);
  const { palette, getColorByName } = theme.visualization;
  return { color: getColorByName(own.color?.fixedColor ?? palette[index % palette.length]), isListed: !own['custom.hideFrom']?.legend };
});

/** `results` has the rows of each query, as the Prometheus data source names their columns. */
exports.cells = async ({ panel, results }) => {
  let frames = of(results.map((rows) => {
    const names = [...new Set(rows.flatMap(Object.keys))];
    const field = (name) => ({ name, type: name.startsWith('Value') ? 'number' : 'string', values: rows.map((row) => row[name] ?? '') });
    return createDataFrame({ fields: names.map(field) });
  }));
  for (const { id, options } of panel.transformations) {
    const transformer = Object.values(standardTransformers).find((each) => each.id === id);
    frames = frames.pipe(transformer.operator(options, { interpolate: (text) => text }));
  }
  const [frame] = await lastValueFrom(frames);
  const heads = frame.fields.map((field) => getFieldDisplayName(field, frame));
  const order = [...frame.fields[0].values.keys()];
  for (const { displayName, desc } of panel.options.sortBy ?? []) {
    const { values } = frame.fields[heads.indexOf(displayName)];
    order.sort((a, b) => (values[a] - values[b]) * (desc ? -1 : 1));
  }
  return frame.fields.map((field, index) => {
    const config = { ...panel.fieldConfig.defaults, ...overridden(panel, field, frame) };
    const display = getDisplayProcessor({ field: { ...field, config }, theme });
    return { head: heads[index], isLink: 'links' in config, texts: order.map((at) => formattedValueToString(display(field.values[at]))) };
  });
};
