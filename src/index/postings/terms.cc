#include "index/postings/terms.h"

#include <algorithm>
#include <bit>
#include <set>

#include "base/budget.h"
#include "model/payload/datetime.h"
#include "model/payload/uuid.h"

namespace vectron::index {
namespace {

constexpr uint64_t kSignBit = uint64_t{1} << 63;

void AppendOrdinal(uint64_t ordinal, std::string* term) {
  AppendBytesOf(std::byteswap(ordinal), term);
}

void AddTermsOfValue(PayloadValue value, SegmentBuilder* builder) {
  std::string_view text;
  bool boolean = false;
  if (value.get(text) == simdjson::SUCCESS) {
    builder->AddTerm(ValueTerm(ValueTag::kString, text));
    if (const std::optional<int64_t> time = ParseTimeUs(text))
      builder->AddTerm(ValueTerm(ValueTag::kTime, OrdinalOf(*time)));
    if (const auto uuid = CanonicalPayloadUuid(text); uuid.has_value() && *uuid != text)
      builder->AddTerm(ValueTerm(ValueTag::kUuidVariant, *uuid));
  } else if (value.get(boolean) == simdjson::SUCCESS) {
    builder->AddTerm(ValueTerm(ValueTag::kBoolean, boolean ? 1u : 0u));
  } else if (value.is_number()) {
    if (const std::optional<ExactNumber> integer = IntegerOf(value)) {
      builder->AddTerm(
          *integer > INT64_MAX
              ? ValueTerm(ValueTag::kLargeInteger, static_cast<uint64_t>(*integer))
              : ValueTerm(ValueTag::kInteger, OrdinalOf(static_cast<int64_t>(*integer))));
    }
    if (value.type() == simdjson::dom::element_type::DOUBLE)
      builder->AddTerm(ValueTerm(ValueTag::kDouble, OrdinalOf(value.get_double().value_unsafe())));
  } else if (!value.is_null()) {
    builder->AddTerm(ValueTerm(ValueTag::kOther));
    if (const std::optional<GeoPoint> location = GeoPointOf(value))
      builder->AddTerm(LocationTerm(StripOf(location->lat), *location));
  }
}

}  // namespace

std::string ScopeOf(std::string_view tenant) { return std::string(tenant) + '\0'; }

StatusOr<std::vector<std::string>> ScopesOf(const Postings& postings, std::string_view tenant) {
  const auto has_tenants = [](const SegmentPtr& segment) { return segment->MayReach("\1"); };
  if (!tenant.empty() ||
      std::none_of(postings.segments().begin(), postings.segments().end(), has_tenants)) {
    return std::vector{ScopeOf(tenant)};
  }
  std::set<std::string> scopes;
  for (const SegmentPtr& segment : postings.segments()) {
    TermCursor cursor(segment.get());
    for (cursor.Seek(""); cursor.valid();) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
      const std::string name(cursor.term().substr(0, cursor.term().find('\0')));
      scopes.insert(ScopeOf(name));
      cursor.Seek(name + '\1');
    }
    VECTRON_RETURN_IF_ERROR(cursor.status());
  }
  return std::vector(scopes.begin(), scopes.end());
}

std::string VectorTerm(size_t field_number, uint64_t added_at) {
  std::string term(1, static_cast<char>(field_number));
  AppendOrdinal(added_at, &term);
  return term;
}

std::string SparseTerm(uint32_t dimension) {
  std::string term;
  AppendBytesOf(std::byteswap(dimension), &term);
  return term;
}

uint64_t OrdinalOf(double value) {
  const auto bits = std::bit_cast<uint64_t>(value == 0 ? 0.0 : value);  // -0 equals 0.
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

template <>
double FromOrdinal(uint64_t ordinal) {
  return std::bit_cast<double>((ordinal & kSignBit) != 0 ? ordinal & ~kSignBit : ~ordinal);
}

uint64_t LastOrdinalOf(std::string_view term) {
  return std::byteswap(LoadUnaligned<uint64_t>(term.data() + term.size() - sizeof(uint64_t)));
}

std::string ValueTerm(ValueTag tag, std::string_view value) {
  return std::string(1, static_cast<char>(tag)).append(value);
}

std::string ValueTerm(ValueTag tag, uint64_t ordinal) {
  std::string term = ValueTerm(tag);
  AppendOrdinal(ordinal, &term);
  return term;
}

bool IsValueTerm(std::string_view term) {
  if (term.empty()) return false;
  switch (static_cast<ValueTag>(term.front())) {
    case ValueTag::kBoolean:
    case ValueTag::kCount:
    case ValueTag::kDouble:
    case ValueTag::kInteger:
    case ValueTag::kLargeInteger:
    case ValueTag::kTime:
      return term.size() == 1 + sizeof(uint64_t);
    case ValueTag::kLocation:
      return term.size() == 1 + sizeof(uint16_t) + 2 * sizeof(uint64_t);
    case ValueTag::kNull:
    case ValueTag::kOther:
    case ValueTag::kString:
    case ValueTag::kUuidVariant:
      return true;
  }
  return false;
}

uint16_t StripOf(double lat) {
  // A strip spans 3.5 km, about the size of the area in a typical proximity search.
  constexpr double kStripsPerDegree = 32;
  return static_cast<uint16_t>((std::clamp(lat, -90.0, 90.0) + 90) * kStripsPerDegree);
}

std::string LocationTerm(uint16_t strip, const GeoPoint& location) {
  std::string term = ValueTerm(ValueTag::kLocation);
  AppendBytesOf(std::byteswap(strip), &term);
  AppendOrdinal(OrdinalOf(location.lon), &term);
  AppendOrdinal(OrdinalOf(location.lat), &term);
  return term;
}

GeoPoint LocationOf(std::string_view term) {
  return {
      .lat = FromOrdinal<double>(LastOrdinalOf(term)),
      .lon = FromOrdinal<double>(LastOrdinalOf(term.substr(0, term.size() - sizeof(uint64_t))))};
}

void AddValueTerms(PayloadValue payload, const PayloadPath& path, SegmentBuilder* builder) {
  thread_local std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  for (const PayloadValue value : values) {
    builder->AddTerm(ValueTerm(ValueTag::kCount, ValueCountOf(value)));
    if (HasNull(value)) builder->AddTerm(ValueTerm(ValueTag::kNull));
  }
  FlattenArrays(&values);
  for (const PayloadValue value : values) {
    if (!ChargeWork(work::kLookup)) return;
    AddTermsOfValue(value, builder);
  }
}

void AddTextTerms(PayloadValue payload, const PayloadPath& path, const TextAnalyzer& analyzer,
                  SegmentBuilder* builder) {
  thread_local std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  FlattenArrays(&values);
  size_t length = 0;
  bool has_tokens = false;
  for (const PayloadValue value : values) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) continue;
    length +=
        analyzer.ForEachToken(text, TextAnalyzer::Role::kDocument, [&](std::string_view token) {
          builder->AddTerm(token);
          has_tokens = true;
        });
  }
  if (!has_tokens) return;
  length = std::clamp<size_t>(length, 1, (size_t{1} << kLengthBits) - 1);
  builder->AddTerm("");
  for (int bit = 0; length >> bit != 0; ++bit) {
    if ((length >> bit & 1) != 0) builder->AddTerm(LengthTerm(bit));
  }
  builder->SetLength(static_cast<uint32_t>(length));
}

}  // namespace vectron::index
